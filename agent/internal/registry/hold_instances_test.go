package registry

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// holdScenario drives the announcements of web on port 80.
type holdScenario struct {
	*testing.T
	disk *memFS
	r    *Registry
}

func runHolds(t *testing.T, scenario func(*holdScenario)) {
	synctest.Test(t, func(t *testing.T) {
		disk := newDisk()
		scenario(&holdScenario{t, disk, openRegistry(t, disk)})
	})
}

func (s *holdScenario) announce(reg api.Registration) (crash func()) {
	s.Helper()
	ctx, cancel := context.WithCancel(s.Context())
	reg.Port = 80
	expectResult(s.T, startHold(ctx, s.r, reg)(), "still held")
	return func() {
		cancel()
		synctest.Wait()
	}
}

func (s *holdScenario) at(addr string) (crash func()) {
	s.Helper()
	return s.announce(api.Registration{Addr: addr, Check: &api.ServiceCheck{TTLMS: 3_600_000}})
}

func (s *holdScenario) restart() {
	s.r.Kill()
	s.r = openRegistry(s.T, s.disk)
}

func (s *holdScenario) drain(name string, draining bool) {
	s.Helper()
	_, err := s.r.Drain(name, api.DrainRequest{Draining: draining})
	expectResult(s.T, err, "<nil>")
}

func (s *holdScenario) startMaintenance() {
	s.Helper()
	err := s.r.Update(s.Context(), "web-80", func(old *Service) (Service, error) {
		old.Draining = true
		return *old, nil
	})
	expectResult(s.T, err, "<nil>")
}

func (s *holdScenario) expect(want string) {
	s.Helper()
	var all []string
	for _, i := range s.r.Announcement().Services {
		words := append([]string{i.ID + "=" + i.Addr}, i.Tags...)
		if i.Health != "passing" {
			words = append(words, i.Health)
		}
		if i.Draining {
			words = append(words, "drained")
		}
		all = append(all, strings.Join(words, " "))
	}
	if got := strings.Join(all, ", "); got != want {
		s.Errorf("instances = %.200q, want %q", got, want)
	}
}

func TestInstancesAnnouncedAtDifferentAddressesGetDistinctIDs(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		crash := s.at("a")
		s.at("B.")
		s.at("")
		crash()
		s.at("b")
		s.expect("web-80=a critical, web-80-host=, web-80@b=b")
		s.at("c")
		s.expect("web-80=c, web-80-host=, web-80@b=b")
		s.at(strings.Repeat("long.", 50))
	})
}

func TestDrainOfAnnouncedInstanceStaysWithTheSameAddress(t *testing.T) {
	for _, first := range []string{"", "a"} {
		runHolds(t, func(s *holdScenario) {
			s.at(first)
			s.at("b")
			s.drain("web-80", true)
			s.restart()
			s.at("b")
			crash := s.at(first)
			s.expect("web-80=" + first + " drained, web-80@b=b")
			crash()
			s.at("c")
			time.Sleep(defaultHoldExpiry + time.Second)
			s.at("d")
			s.expect("web-80@b=b, web-80@c=c, web-80@d=d")

			s.drain("web-80", false)
			s.drain("web-80@b", true)
			s.restart()
			s.at("b")
			s.at("c")
			s.expect("web-80=c, web-80@b=b drained")

			s.drain("web", true)
			s.drain("web-80", false)
			s.restart()
			s.at("b")
			s.at("c")
			s.expect("web-80=c, web-80@b=b drained")
		})
	}
}

func TestStoredDrainWithoutAddressAppliesToFirstAnnouncedInstance(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		err := s.disk.WriteFile(s.r.file.path, []byte(`{"schema":"peer.kept-services/v1","drained_services":{"web-80":""}}`))
		expectResult(s.T, err, "<nil>")
		for _, order := range [][]string{{"a", "b"}, {"b", "a"}} {
			s.restart()
			s.at(order[0])
			s.at(order[1])
			s.expect("web-80=a drained, web-80@b=b")
			time.Sleep(time.Second)
		}
	})
}

func TestMaintenanceOfAnnouncedInstanceStaysWithTheSameAddress(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		crash := s.at("a")
		s.startMaintenance()
		s.announce(api.Registration{Addr: "a", Draining: true})()
		crash()
		s.at("b")
		s.at("a")
		s.expect("web-80=a drained, web-80@b=b")
	})
}

func TestReportCheckAcceptsInstanceIDWithOrWithoutAddressSuffix(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		report := api.PassRequest{Health: "warning"}
		crash := s.at("a")
		s.at("b")
		crash()
		expectResult(s.T, s.r.ReportCheck(s.Context(), "web-80", report), "<nil>")
		synctest.Wait()
		s.expect("web-80=a critical, web-80@b=b warning")
		s.restart()
		s.at("b")
		expectResult(s.T, s.r.ReportCheck(s.Context(), "web-80@a", report), "no service")
		expectResult(s.T, s.r.ReportCheck(s.Context(), "web-80@b", report), "<nil>")
		synctest.Wait()
		s.expect("web-80=b warning")
	})
}

func TestAnnouncedInstanceUsesDefinitionOfNewestConnectedProcess(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		s.announce(api.Registration{ID: "w", Addr: "a", Tags: []string{"v1"}, Draining: true})
		s.drain("w", false)
		second := s.announce(api.Registration{ID: "w", Addr: "b"})
		third := s.announce(api.Registration{ID: "w", Addr: "c"})
		fourth := s.announce(api.Registration{ID: "w", Addr: "d", Draining: true, Check: &api.ServiceCheck{TCP: "127.0.0.1:80"}})
		third()
		s.expect("w=d critical drained")
		fourth()
		s.expect("w=b")
		second()
		s.expect("w=a v1")
	})
}

func TestAnnouncementEndsIfItsDefinitionNoLongerFitsGossipRecord(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		large := api.Registration{Port: 80, Tags: []string{strings.Repeat("x", 8000)}}
		first := startHold(s.Context(), s.r, large)
		expectResult(s.T, first(), "still held")
		crash := s.at("")
		for name := "x"; s.r.Register(s.Context(), name, large) == nil; {
			name += "x"
		}
		crash()
		expectResult(s.T, first(), "<nil>")
		expectResult(s.T, s.r.host.Load().validateRecord(), "<nil>")
	})
}

func TestAnnouncingRegistersNoInstanceIfConfirmationCannotBeSent(t *testing.T) {
	runHolds(t, func(s *holdScenario) {
		err := s.r.Hold(s.Context(), "web", api.Registration{Port: 80}, func(string, string) error { return io.ErrClosedPipe })
		expectResult(s.T, err, "closed pipe")
		s.expect("")
	})
}

func TestHealthCauseTellsCrashFromCleanExit(t *testing.T) {
	for released, want := range map[bool]string{false: "process crashed", true: "process stopped"} {
		runHolds(t, func(s *holdScenario) {
			disconnect := s.at("a")
			s.drain("web-80", true) // keeps a released instance listed
			if released {
				held, _ := s.r.Service("web-80")
				s.r.Release("web", held.hold.holders[0].lease)
			}
			disconnect()
			if got := s.r.Announcement().Services[0].HealthCause; got != want {
				s.Errorf("health cause = %q, want %q", got, want)
			}
		})
	}
}
