package registry

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
)

// restartLater kills the agent once it has had time to store its state, and starts the next one.
func (s *holdScenario) restartLater() {
	time.Sleep(time.Second)
	s.restart()
}

func (s *holdScenario) expectListed(key string, want bool) {
	s.Helper()
	if _, isListed := s.r.Service(key); isListed != want {
		s.Errorf("%s is listed = %v, want %v", key, isListed, want)
	}
}

func TestOnlyCrashedInstancesOutlastARestart(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		s.announce(api.Registration{})
		s.crashAs(1001, "shop", api.Registration{Port: 90, Tags: []string{"blue"}, Check: &api.ServiceCheck{HTTP: "http://127.0.0.1:90/secret"}})
		s.restartLater()
		got := s.r.Announcement().Services
		if len(got) != 1 || got[0].ID != "shop-90" || got[0].Tags[0] != "blue" || got[0].HealthCause != checks.CauseProcessCrashed {
			s.Errorf("announced after the restart: %+v, want only the crashed shop-90", got)
		}
		if stored := s.disk.file("/data/crashed.json"); !strings.Contains(stored, "shop-90") || strings.Contains(stored, "secret") {
			s.Errorf("crashed.json has %q, want the instance without its check", stored)
		}
		if stored := s.disk.file("/data/services.json"); strings.Contains(stored, "shop") {
			s.Errorf("services.json has the crashed instance, which the last release would take for a registration: %s", stored)
		}
	})
}

func TestRestartsDoNotMoveTheExpiryOfACrashedInstance(t *testing.T) {
	for expireAfter, want := range map[time.Duration]time.Duration{0: maxLeftoverAge, time.Minute: time.Minute, 2 * maxLeftoverAge: 2 * maxLeftoverAge} {
		runHolds(t, func(s *holdScenario) {
			s.crashAs(1001, "web", api.Registration{Port: 80, ExpireAfterMS: expireAfter.Milliseconds()})
			expiry := time.Now().Add(want)
			s.restartLater()
			s.r.Kill()
			time.Sleep(time.Until(expiry) - 10*time.Second)
			s.restart()
			time.Sleep(9 * time.Second)
			s.expectListed("web-80", true)
			time.Sleep(2 * time.Second)
			s.expectListed("web-80", false)
		})
	}
}

func TestRestoredInstanceGoesOnceItsServiceIsHealthyElsewhere(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		s.crashAs(1001, "web", api.Registration{Port: 80, ExpireAfterMS: time.Hour.Milliseconds()})
		s.crashAs(1001, "bystander", api.Registration{Port: 90})
		time.Sleep(time.Second)
		s.r.Kill()
		joined := time.Now().Add(300 * time.Millisecond)
		s.r = openRegistryWith(s.T, Config{FS: s.disk, Replacements: func(of cluster.Service) []netip.AddrPort {
			if of.Name == "web" && time.Now().After(joined) {
				return []netip.AddrPort{{}}
			}
			return nil
		}})
		time.Sleep(time.Second)
		s.expectListed("web-80", false)
		s.expectListed("bystander-90", true)
	})
}

func TestRestoredInstanceStaysAwayOnceItIsRetiredOrReplaced(t *testing.T) {
	for name, remove := range map[string]func(*holdScenario){
		"deregistered": func(s *holdScenario) {
			expectResult(s.T, s.r.Deregister(s.asUser(1002), "web"), "belongs to")
			expectResult(s.T, s.r.Deregister(s.asUser(1001), "web"), "<nil>")
		},
		"announced on another port": func(s *holdScenario) { s.announce(api.Registration{}) },
		"configured": func(s *holdScenario) {
			s.r.Kill()
			s.r = openRegistry(s.T, s.disk, FromAPI("web", api.Registration{Port: 80}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			runHolds(t, func(s *holdScenario) {
				s.crashAs(1001, "web", api.Registration{Port: 81})
				s.restartLater()
				remove(s)
				s.expectListed("web-81", false)
				s.restartLater()
				s.expectListed("web-81", false)
			})
		})
	}
}
