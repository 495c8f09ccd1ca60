package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/testcluster"
)

// One of two agents restarts and cannot join. It advises alone_after only if that would help.
func TestSurvivorOfTwoHostsAdvisesAloneAfter(t *testing.T) {
	for name, tt := range map[string]struct {
		otherIsDown bool
		config      func(*agent.Config)
		advised     bool
	}{
		"the other host is down":     {true, nil, true},
		"alone_after is already set": {true, func(c *agent.Config) { c.AloneAfter = time.Hour }, false},
		"the other host refuses it":  {false, func(c *agent.Config) { c.Cluster = "other" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Virtual(t, func(w *World) {
				p := w.StartMany(2)
				w.Whole(p, time.Minute)
				if tt.otherIsDown {
					p[0].PowerOff()
				}
				p[1].Kill()
				p[1].Restart(func(s *testcluster.Spec) { s.Config = tt.config })
				w.Sleep(20 * time.Second)
				_, lookupErr := p[1].Client().Next(w.Context(), api.NextQuery{})
				diagnosis, err := p[1].Client().Doctor(w.Context(), "")
				noError(w, err)
				for source, text := range map[string]any{"lookup": lookupErr, "status": w.Status(p[1]).Verdict.Text, "doctor": diagnosis.Notes} {
					if got := strings.Contains(fmt.Sprint(text), "set alone_after"); got != tt.advised {
						w.Errorf("the %s advises alone_after = %v, want %v: %v", source, got, tt.advised, text)
					}
				}
			})
		})
	}
}
