package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

func withSite(t *testing.T, scenario func(*site)) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *testcluster.World) {
		s := startSite(w)
		defer s.close()
		scenario(s)
	})
}

// wantReady checks that the election's health probe passes on exactly the hosts in want.
func (s *site) wantReady(election, want string) {
	s.Helper()
	var ready []string
	for _, n := range s.nodes {
		if checkCandidate(s.Context(), n.Client(), election) == nil {
			ready = append(ready, n.Name)
		}
	}
	if got := strings.Join(ready, " "); got != want {
		s.Errorf("election %s: the health probe passes on the hosts %q, want %q", election, got, want)
	}
}

func TestProbePassesWhileRedisIsDown(t *testing.T) {
	withSite(t, func(s *site) {
		s.wantReady("cron", "p0 p1")
		s.Redis.Kill()
		for range 20 {
			s.Sleep(500 * time.Millisecond)
			s.wantReady("cron", "p0 p1")
		}
		s.wantReady("typo", "")
		s.Sleep(90 * time.Second)
		s.wantReady("cron", "p0 p1")
	})
}

func TestProbeFailsCrashingWorkers(t *testing.T) {
	withSite(t, func(s *site) {
		close(s.crash)
		s.Sleep(70 * time.Second)
		s.wantReady("cron", "")
	})
}

func TestProbePassesOnTheLastSurvivingCandidate(t *testing.T) {
	withSite(t, func(s *site) {
		s.campaign(s.nodes[2], "db", "redis://"+s.Redis.Addr())
		s.Sleep(15 * time.Second)
		s.nodes[1].Kill()
		s.nodes[2].Kill()
		s.Never(time.Minute, "the probe fails", func() error {
			return checkCandidate(s.Context(), s.nodes[0].Client(), "db")
		})
	})
}

func TestProbeFailsAnIsolatedCandidate(t *testing.T) {
	withSite(t, func(s *site) {
		s.campaign(s.nodes[2], "db", "redis://"+s.Redis.Addr())
		s.Sleep(15 * time.Second)
		s.Cut(s.nodes[:1], s.nodes[1:])
		s.Sleep(time.Minute)
		s.wantReady("db", "p1 p2")
	})
}
