package registry

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/election"
)

// A service crashes repeatedly, on a new port each time. Its dead instances are evicted when space
// is needed, but every crashed service keeps its newest one.
func TestAbandonedInstancesAreEvictedForSpace(t *testing.T) {
	for name, caller := range map[string]access.Caller{
		"user quota":    {HasUID: true, UID: 54321, Level: access.Use},
		"gossip record": {HasUID: true, Level: access.Operate},
	} {
		t.Run(name, func(t *testing.T) {
			runHolds(t, func(s *holdScenario) {
				ctx := access.WithCaller(s.Context(), caller)
				tags := []string{strings.Repeat("x", 2000)}
				crash := func(service string, port uint16) {
					process, cancel := context.WithTimeout(ctx, 3*time.Second)
					defer cancel()
					err := s.r.Hold(process, service, api.Registration{Port: port, Tags: tags}, func(string, string) error { return nil })
					expectResult(s.T, err, "<nil>")
				}
				expectResult(s.T, startHold(ctx, s.r, api.Registration{Port: 80})(), "still held")
				crash("quiet", 1)
				for port := uint16(150); port >= 100; port-- {
					crash("shop", port)
				}
				if n := len(s.r.host.Load().instancesOf("shop")); n < 10 {
					s.Errorf("%d crashed instances are listed, want at least 10", n)
				}

				candidate, err := election.NewEntry("jobs", api.Candidacy{ID: "c", Shards: 512})
				expectResult(s.T, err, "<nil>")
				expectResult(s.T, s.r.host.Load().clone().addCandidate(caller, candidate), "<nil>")
				var configured []Service
				for service := range strings.FieldsSeq("a b c d e f g h") {
					configured = append(configured, FromAPI(service, api.Registration{Port: 1, Tags: tags}))
				}
				expectResult(s.T, s.r.Configure(nil, configured), "<nil>")
				for service := "x"; s.r.Register(ctx, service, api.Registration{Port: 1, Tags: tags}) == nil; {
					service += "x"
				}

				var got []string
				for _, instance := range s.r.Announcement().Services {
					if instance.Health != "" {
						got = append(got, instance.ID+" "+instance.Health)
					}
				}
				if want := []string{"quiet-1 critical", "shop-100 critical", "web-80 passing"}; !slices.Equal(got, want) {
					s.Errorf("instances left on a host at its size limit = %q, want %q", got, want)
				}
				crash("shop", 200) // a replacement may evict even the newest dead instance
			})
		})
	}
}
