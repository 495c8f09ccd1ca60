package catalog

import (
	"cmp"

	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/internal/app/checks"
)

// CriticalRatio returns the fraction of the instances of s that are critical and not drained. It
// ignores hosts that are down, because their last check results are outdated.
func (s *Service) CriticalRatio() float64 {
	var critical, total int
	for _, e := range s.Endpoints {
		if !e.Restarting && !election.Serving(&e.Member) {
			continue
		}
		total++
		draining, _ := e.Draining()
		if e.Service.Health == checks.Critical && !draining {
			critical++
		}
	}
	return float64(critical) / float64(max(total, 1))
}

// InRotationCount returns how many instances of s receive traffic. Unlike EligibleCount, it omits
// instances with a warning while a healthy one exists.
func (s *Service) InRotationCount() int {
	eligible := s.withStatus(s.selected(matchesAll))
	healthy := 0
	for _, e := range eligible {
		if e.Service.Health != checks.Warning {
			healthy++
		}
	}
	return cmp.Or(healthy, len(eligible))
}
