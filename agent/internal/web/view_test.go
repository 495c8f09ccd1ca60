package web

import (
	"testing"

	"github.com/peerhq/peer/agent/api"
)

func TestGossipSummaryOnPageAgreesWithGossipHealthCheck(t *testing.T) {
	for result, want := range map[api.CheckResult]string{api.CheckPass: "healthy", api.CheckWarn: "degraded"} {
		st := api.Status{Checks: []api.Check{{Name: "gossip", Status: result}, {Name: "redis", Status: api.CheckWarn}}}
		if got := gossipFact(st).Value; got != want {
			t.Errorf("gossipFact with the check at %s = %q, want %q", result, got, want)
		}
	}
}

func TestPageShowsEachStateOfRedis(t *testing.T) {
	for _, c := range []struct {
		state              string
		backend            api.LockBackend
		redis, tone, locks string
		notesOutage        bool
	}{
		{"none", api.LockBackend{Kind: api.BackendNone}, "not set up", "", "none", false},
		{"connecting", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379"}, "down", "bad", "0 held", false},
		{"up", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", Up: true}, "up", "", "0 held", false},
		{"paused", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "new primary", PausedMS: 9000}, "paused for 9s", "bad", "0 held", false},
		{"down", api.LockBackend{Kind: api.BackendRedis, Addr: "db:6379", LastError: "refused"}, "down", "bad", "0 held", true},
	} {
		var st api.Status
		st.Locks.Backend = c.backend
		st.Expected.Unknown = &api.Unknown{}
		if got := redisFact(c.backend); got.Value != c.redis || got.Tone != c.tone {
			t.Errorf("%s: Redis is shown as %q in the tone %q, want %q in %q", c.state, got.Value, got.Tone, c.redis, c.tone)
		}
		if got := lockFact(st.Locks).Value; got != c.locks {
			t.Errorf("%s: locks via agent = %q, want %q", c.state, got, c.locks)
		}
		if got := historyNote(Snapshot{Status: st}); (got != "") != c.notesOutage {
			t.Errorf("%s: the note on the history = %q, want a note: %v", c.state, got, c.notesOutage)
		}
	}
}
