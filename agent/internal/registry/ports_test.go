package registry

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/internal/portwatch"
	"github.com/peerhq/peer/internal/app/checks"
)

func TestReactionToAClosedPortDependsOnTheChecks(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*Service)
		want   portwatch.Reaction
	}{
		"default":       {func(*Service) {}, portwatch.Avoid},
		"fall 1":        {func(s *Service) { s.Checks[0].Fall = 1 }, portwatch.Avoid},
		"fall 2":        {func(s *Service) { s.Checks[0].Fall = 2 }, portwatch.Avoid},
		"fall 3":        {func(s *Service) { s.Checks[0].Fall = 3 }, portwatch.Avoid},
		"one fall of 4": {func(s *Service) { s.Checks = append(s.Checks, checks.Spec{TCP: "db:1", Fall: 4}) }, portwatch.Ignore},
		"no check":      {func(s *Service) { s.Checks = nil }, portwatch.Remove},
		"only a ttl":    {func(s *Service) { s.Checks[0] = checks.Spec{TTL: time.Minute} }, portwatch.Avoid},
		"announced":     {func(s *Service) { s.hold = &holdState{} }, portwatch.Ignore},
	} {
		s := Service{Checks: []checks.Spec{{TCP: "192.0.2.1:80"}}}
		tt.change(&s)
		if got := s.whenPortCloses(); got != tt.want {
			t.Errorf("%s: whenPortCloses = %v, want %v", name, got, tt.want)
		}
	}
}
