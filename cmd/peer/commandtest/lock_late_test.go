//go:build linux

package commandtest

import (
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// Every request takes longer than --at-least=1us, so the job always counts as late. It then runs
// only if the history is enabled.
func TestJobDelayedBeyondAtLeastRunsOnlyWithHistoryEnabled(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		viaAgent   bool
		history    string
		code, runs int
	}{
		"directly":                       {history: "true", runs: 1},
		"directly, history off":          {history: "false", code: 69},
		"through the agent":              {viaAgent: true, history: "true", runs: 1},
		"through the agent, history off": {viaAgent: true, history: "false", code: 69},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := testredis.StartAny(t)
			p := peerLock(t, r, "--wait=0", "--at-least=1us", "demo", "--", "true")
			if tt.viaAgent {
				a := startAgent(t, "a", func(c *agent.Config) {
					c.Redis.URL = "redis://" + r.Addr()
					c.Redis.History = tt.history
				})
				p.viaAgent(a.Socket())
			} else {
				p.Env = append(p.Env, "PEER_REDIS_HISTORY="+tt.history)
			}
			code := p.start().code()
			runs, _, err := lockClient(t, r).History(t.Context(), lockclient.HistoryQuery{Name: "demo"})
			if code != tt.code || len(runs) != tt.runs || err != nil {
				t.Errorf("peer lock exited with %d and History = %+v (error: %v), want exit status %d and %d runs", code, runs, err, tt.code, tt.runs)
			}
		})
	}
}
