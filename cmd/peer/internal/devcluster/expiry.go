package devcluster

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

const (
	// lockKeyPrefix begins the keys of locks and of the history, with the default redis.prefix.
	lockKeyPrefix = "peer:"
	// maxSweepInterval bounds how late a key expires that no command names, such as the fencing token
	// counter of a lock that is no longer used.
	maxSweepInterval = time.Minute
)

// expiry makes the keys of a miniredis expire in real time.
//
// miniredis stores each key's remaining time, and can only count down all keys together. Such a sweep
// sorts them, and every lock name leaves a key behind, so ClockTTL's sweep for each command is too
// slow. Sweeping less often would end locks early. Instead, the stored times count from the last
// sweep. For one of peer's scripts, expiry brings just the script's keys up to date. Any other
// command gets a sweep.
type expiry struct {
	redis *miniredis.Miniredis
	now   func() time.Time
	conns sync.Map // *server.Peer to *connection

	mu      sync.Mutex // taken before miniredis's own mutex
	sweptAt time.Time
}

// A connection is the state of one client. Only the goroutine that serves the client uses it.
type connection struct {
	dispatching bool // beforeCommand is passing a command on
	needsSweeps bool // its scripts may run in another database, or later in a transaction
}

// expireKeys must be called after redis has started, and before its first command.
func expireKeys(redis *miniredis.Miniredis, now func() time.Time) {
	e := &expiry{redis: redis, now: now, sweptAt: now()}
	redis.Server().SetPreHook(e.beforeCommand)
}

func (e *expiry) beforeCommand(client *server.Peer, command string, args ...string) (handled bool) {
	conn := e.connectionOf(client)
	if conn == nil || conn.dispatching {
		return false // this goroutine already holds a mutex
	}
	if command == "SELECT" || command == "MULTI" {
		conn.needsSweeps = true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	elapsed := e.now().Sub(e.sweptAt)
	keys := lockScriptKeys(command, args)
	if keys == nil || conn.needsSweeps || elapsed > maxSweepInterval {
		e.redis.FastForward(elapsed)
		e.sweptAt = e.sweptAt.Add(elapsed)
		return false
	}
	e.shift(keys, -elapsed)
	conn.dispatching = true
	e.redis.Server().Dispatch(client, append([]string{command}, args...))
	conn.dispatching = false
	e.shift(keys, elapsed)
	return true
}

// connectionOf returns nil if client stands for a script that calls a command. miniredis creates such
// a client with a context, whereas a real one has none before its first command.
func (e *expiry) connectionOf(client *server.Peer) *connection {
	if conn, known := e.conns.Load(client); known {
		return conn.(*connection)
	}
	if client.Ctx != nil {
		return nil
	}
	conn := &connection{}
	e.conns.Store(client, conn)
	client.OnDisconnect(func() { e.conns.Delete(client) })
	return conn
}

// shift adds d to the remaining time of each key that has one, and deletes the keys with no time left.
func (e *expiry) shift(keys map[string]bool, d time.Duration) {
	for key := range keys {
		switch ttl := e.redis.TTL(key); {
		case ttl == 0:
		case ttl+d > 0:
			e.redis.SetTTL(key, ttl+d)
		default:
			e.redis.Del(key)
		}
	}
}

// lockScriptKeys returns the keys of a command that runs one of peer's scripts, or else nil.
func lockScriptKeys(command string, args []string) map[string]bool {
	if !strings.HasPrefix(command, "EVAL") || len(args) < 2 {
		return nil
	}
	n, _ := strconv.Atoi(args[1])
	if n < 1 || n > len(args)-2 {
		return nil
	}
	keys := map[string]bool{}
	for _, key := range args[2 : 2+n] {
		if !strings.HasPrefix(key, lockKeyPrefix) {
			return nil
		}
		keys[key] = true
	}
	return keys
}
