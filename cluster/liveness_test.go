package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
)

func TestLivenessCheckFailsWhenMembershipLoopIsStuck(t *testing.T) {
	for _, tt := range []struct {
		name         string
		blocked, ask time.Duration // both measured from the same instant
		want         string
	}{
		{"idle", 0, time.Hour, ""},
		{"held up briefly", time.Hour, 25 * time.Second, ""},
		{"stuck", time.Hour, 40 * time.Second, "the membership loop has been stuck for 41s: restart this agent"},
		{"wakes from a pause after the caller", time.Hour, time.Hour - 500*time.Millisecond, ""},
		{"runs again", time.Minute, 2 * time.Minute, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newOfflineCluster(t)
				c.loop.done = make(chan struct{})
				go c.loop.run()
				c.loop.submit(task{fn: func(*core.Core) { time.Sleep(tt.blocked) }})
				time.Sleep(tt.ask)
				got := ""
				if err := c.Live(); err != nil {
					got = err.Error()
				}
				if got != tt.want {
					t.Errorf("Live() = %q, want %q", got, tt.want)
				}
				close(c.closing)
				time.Sleep(2 * time.Hour)
				if err := c.Live(); err != nil {
					t.Errorf("Live() after Close = %v, want nil", err)
				}
			})
		})
	}
}
