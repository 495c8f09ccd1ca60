package registry

import (
	"testing"
	"time"

	"github.com/peerhq/peer/internal/checks"
)

func TestPortIsWatchedOnlyIfProbedAndNoCheckToleratesFailures(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Service)
		want   bool
	}{
		"default":       {func(*Service) {}, true},
		"fall 1":        {func(s *Service) { s.Checks[0].Fall = 1 }, true},
		"fall 2":        {func(s *Service) { s.Checks[0].Fall = 2 }, false},
		"one fall of 3": {func(s *Service) { s.Checks = append(s.Checks, checks.Spec{TCP: "db:1", Fall: 3}) }, false},
		"no check":      {func(s *Service) { s.Checks = nil }, false},
		"only a ttl":    {func(s *Service) { s.Checks[0] = checks.Spec{TTL: time.Minute} }, false},
		"announced":     {func(s *Service) { s.hold = &holdState{} }, false},
		"host name":     {func(s *Service) { s.Addr = "web.example" }, false},
	} {
		s := Service{Checks: []checks.Spec{{TCP: "192.0.2.1:80"}}}
		s.Name = "web"
		s.Addr = "192.0.2.1"
		s.Port = 80
		tt.change(&s)
		if got := openRegistry(t, newDisk(), s).watchedAddr("web"); got.IsValid() != tt.want {
			t.Errorf("%s: watchedAddr = %v; want IsValid() = %v", name, got, tt.want)
		}
	}
}
