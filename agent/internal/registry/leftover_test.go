package registry

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/cluster"
)

// crashAs announces an instance of service for the user uid, and crashes it a few seconds later.
func (s *holdScenario) crashAs(uid int, service string, reg api.Registration) {
	s.Helper()
	process, cancel := context.WithTimeout(s.asUser(uid), 3*time.Second)
	defer cancel()
	expectResult(s.T, s.r.Hold(process, service, reg, func(string, string) error { return nil }), "<nil>")
}

func (s *holdScenario) asUser(uid int) context.Context {
	return access.WithCaller(s.Context(), access.Caller{HasUID: true, UID: uid, Level: access.Use})
}

func TestCrashedInstanceExpiresOnlyBesideAHealthyOneOrAfterAWeek(t *testing.T) {
	const never = 365 * 24 * time.Hour
	for name, c := range map[string]struct{ expireAfter, healthyAfter, want time.Duration }{
		"healthy all along": {0, 0, 10 * time.Minute},
		"healthy later":     {0, time.Hour - time.Second, time.Hour},
		"never healthy":     {0, never, 7 * 24 * time.Hour},
		"explicit expiry":   {20 * time.Minute, never, 20 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			runHolds(t, func(s *holdScenario) {
				var isHealthy atomic.Bool
				s.r.cfg.Replacements = func(cluster.Service) []netip.AddrPort {
					if isHealthy.Load() {
						return []netip.AddrPort{{}}
					}
					return nil
				}
				s.crashAs(1001, "web", api.Registration{Port: 80, ExpireAfterMS: c.expireAfter.Milliseconds()})
				defer time.AfterFunc(c.healthyAfter, func() { isHealthy.Store(true) }).Stop()
				time.Sleep(c.want - time.Second)
				if _, listed := s.r.Service("web-80"); !listed {
					s.Errorf("the crashed instance is gone before %v", c.want)
				}
				time.Sleep(2 * time.Second)
				if _, listed := s.r.Service("web-80"); listed {
					s.Errorf("the crashed instance is still listed after %v", c.want)
				}
			})
		})
	}
}

func TestLeftoverReservesNeitherItsNameNorItsID(t *testing.T) {
	for name, use := range map[string]func(*holdScenario) error{
		"name for another user": func(s *holdScenario) error {
			return s.r.Register(s.asUser(1002), "web", api.Registration{Port: 81})
		},
		"id for another service": func(s *holdScenario) error {
			return s.r.Register(s.asUser(1001), "shop", api.Registration{ID: "web-80", Port: 80})
		},
		"id for the configuration": func(s *holdScenario) error {
			return s.r.Configure(nil, []Service{FromAPI("shop", api.Registration{ID: "web-80", Port: 80})})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runHolds(t, func(s *holdScenario) {
				s.crashAs(1001, "web", api.Registration{Port: 80})
				s.crashAs(1001, "bystander", api.Registration{Port: 90})
				if use(s) == nil {
					s.Fatal("the change succeeded just after the crash, want it refused")
				}
				time.Sleep(11 * time.Minute)
				expectResult(s.T, use(s), "<nil>")
				if _, listed := s.r.Service("bystander-90"); !listed {
					s.Error("the leftover of another service was removed too")
				}
			})
		})
	}
}

func TestLeftoversGiveUpTheirQuota(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		large := api.Registration{Port: 80, Tags: []string{strings.Repeat("x", 2000)}}
		const fitting = 15
		for i := range fitting {
			s.crashAs(1001, fmt.Sprint("old", i), large)
		}
		expectResult(s.T, s.r.Register(s.asUser(1001), "new", large), "used up their quota")
		time.Sleep(11 * time.Minute)
		expectResult(s.T, s.r.Register(s.asUser(1001), "new", large), "<nil>")
		if got := len(s.r.Services()); got != fitting {
			s.Errorf("%d instances are listed, want %d: only one leftover had to go", got, fitting)
		}
	})
}

func TestDeregisterByNameRetiresAllCrashedInstances(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		s.crashAs(1001, "web", api.Registration{Port: 81})
		s.crashAs(1001, "web", api.Registration{Port: 82})
		crash := s.announce(api.Registration{})
		expectResult(s.T, s.r.Deregister(s.asUser(1001), "web"), "name one by its id")
		crash()
		expectResult(s.T, s.r.Deregister(s.asUser(1002), "web"), "belongs to")
		expectResult(s.T, s.r.Deregister(s.asUser(1001), "web"), "<nil>")
		if left := s.r.Services(); len(left) > 0 {
			s.Errorf("%d instances are left, want none", len(left))
		}
	})
}
