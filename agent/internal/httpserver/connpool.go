package httpserver

import (
	"io/fs"
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/internal/access"
)

const (
	// maxOverflow is how many connections each listener serves beyond the pool.
	maxOverflow = 256
	// maxListeners counts an agent's TCP port, its unix socket and the port of Consul's API.
	maxListeners = 3

	minPooledConns = 64
	// maxPooledConns bounds memory where descriptors are plentiful. One user's half fits 128 workers
	// with 32 connections each, beside that user's share of the long polls and held locks.
	maxPooledConns = 32_768
	// memoryPerConn is twice the 65 KB that a connection was measured to take in a burst of locks.
	memoryPerConn = 128 << 10
)

// NewConnPool returns a pool for Config.Conns that is sized from this process's limits on open files
// and memory.
func NewConnPool() *access.Pool {
	memory := containerMemory(os.DirFS("/sys/fs/cgroup"))
	return access.NewPool(connPoolSize(openFileLimit(), memory))
}

// connPoolSize leaves half of the descriptors for gossip, Redis, checks, and for watching the
// processes that hold locks.
func connPoolSize(openFiles int, memory int64) int {
	byFiles := (openFiles - maxListeners*maxOverflow) / 2
	byMemory := int(min(memory/memoryPerConn, maxPooledConns))
	return max(min(byFiles, byMemory), minPooledConns)
}

// containerMemory returns the memory limit at the root of cgroups, in bytes, or math.MaxInt64 if there
// is none. Inside a container, the root is the container's own cgroup.
func containerMemory(cgroups fs.FS) int64 {
	for _, name := range []string{"memory.max", "memory/memory.limit_in_bytes"} { // cgroup v2, v1
		text, _ := fs.ReadFile(cgroups, name)
		if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
			return limit
		}
	}
	return math.MaxInt64
}
