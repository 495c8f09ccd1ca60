package httpserver

import (
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/internal/base/cgroup"
)

const (
	// maxOverflow is how many connections each listener serves beyond the pool.
	maxOverflow = 256
	// maxListeners counts an agent's TCP port, its unix socket and the port of Consul's API. The
	// metrics port is left out, so that it does not shrink the pool of every agent that has none.
	maxListeners = 3

	minPooledConns = 64
	// maxPooledConns bounds memory where descriptors are plentiful. One user's half fits 128 workers
	// with 32 connections each, beside that user's share of the long polls and held locks.
	maxPooledConns = 32_768
	// memoryPerConn is twice the 65 KB that a connection was measured to take in a burst of locks.
	memoryPerConn = 128 << 10

	// maxLockConns lets one user keep a connection for each of the 10,000 locks that an agent can hold.
	maxLockConns = 20_000
	// memoryPerLockConn lets one user keep 5,000 connections in 256 MiB, which fits that many locks.
	memoryPerLockConn = 26 << 10
)

// NewConnPool returns a pool for Config.Conns that is sized from this process's limits on open files
// and memory.
func NewConnPool() *access.Pool {
	return access.NewPool(connPoolSize(openFileLimit(), cgroup.MemoryLimit()))
}

// connPoolSize leaves half of the descriptors for gossip, Redis, checks and held locks.
func connPoolSize(openFiles int, memory int64) int {
	byFiles := (openFiles - maxListeners*maxOverflow) / 2
	byMemory := int(min(memory/memoryPerConn, maxPooledConns))
	return max(min(byFiles, byMemory), minPooledConns)
}

// lockConnPoolSize returns the size of the pool behind Conn.KeepForLock. One user may fill half of it.
func lockConnPoolSize(openFiles int, memory int64) int {
	return min(openFiles/2, int(min(memory/memoryPerLockConn, maxLockConns)))
}
