package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
)

const tombstonePrefix = "peer:withdrawn:" // since v0.16.0

// recordTombstone makes an agent withdraw a request that Redis has left unanswered. The term is younger
// than the lock's time to live, so the repeated request is refused.
func recordTombstone(t *testing.T, a *agent, rdb *redis.Client) {
	a.await("GET /v1/locks")
	if err := rdb.ClientPause(t.Context(), 6*time.Second).Err(); err != nil {
		t.Fatal(err)
	}
	a.ask(`POST /v1/locks/unanswered {"wait_ms":0,"ttl_ms":300000}`)
	if !eventually(func() bool { return len(rdb.Keys(t.Context(), tombstonePrefix+"*").Val()) > 0 }) {
		t.Fatal("the agent has not written a tombstone")
	}
}

// addTombstones adds what becomes of the stored tombstones, and what an agent writes when it withdraws
// a request whose connection broke. A user's ACL may list these keys by their prefix.
func (f facts) addTombstones(t *testing.T, p peer, dump redisDump) {
	primary := dump.restore(t, time.Minute)
	asPrimary := dump.primaryHook(dump.ReplicationID)
	var dropped atomic.Bool
	primary.Server().SetPreHook(func(c *server.Peer, command string, args ...string) (answered bool) {
		if slices.Contains(args, "peer:{dropped}") && !dropped.Swap(true) {
			c.Close()
			return true
		}
		return asPrimary(c, command, args...)
	})
	a := p.start(t, p.agentDir(t, majorityConfig), "a", storedIP, "--redis", "redis://"+primary.Addr())
	defer a.kill()
	a.await("GET /v1/locks")
	a.ask(`POST /v1/locks/dropped {"wait_ms":0,"ttl_ms":300000}`)
	eventually(func() (written bool) {
		for _, key := range primary.Keys() {
			if !strings.HasPrefix(key, tombstonePrefix) {
				continue
			}
			subject := "stored tombstone " + key
			if !dump.has(key) {
				subject = "new tombstone " + tombstonePrefix + "ID"
				written = true
			}
			value, _ := primary.Get(key)
			f.add(subject, fmt.Sprintf("value %q", value), fmt.Sprint("expires in ", primary.TTL(key)))
		}
		return written
	})
}
