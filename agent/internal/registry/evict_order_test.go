package registry

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestEvictionTakesOldestFirstThenMaintenanceThenLeftovers(t *testing.T) {
	instance := func(service, id string, age time.Duration) *entry {
		s := FromAPI(service, api.Registration{ID: id, Port: 80})
		s.hold = &holdState{since: time.Now().Add(-age)}
		return newEntry(s)
	}
	maintenance := instance("shop", "maintenance", 4*time.Hour)
	maintenance.Draining = true
	running := instance("shop", "running", 5*time.Hour)
	running.hold.holders = []holder{{}}
	h := hostState{services: []*entry{
		maintenance,
		running,
		instance("shop", "newest", time.Minute),
		instance("shop", "old", 2*time.Hour),
		instance("shop", "oldest", 3*time.Hour),
		instance("quiet", "only", time.Minute),
		instance("retired", "leftover", 6*time.Hour),
	}}
	for added, want := range map[*entry][]string{
		nil:     {"oldest", "old", "maintenance", "leftover"},
		running: {"oldest", "old", "newest", "maintenance", "leftover"},
	} {
		var got []string
		for _, e := range h.evictable(added) {
			got = append(got, e.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("evictable instances (while adding an instance: %t) = %q, want %q", added != nil, got, want)
		}
	}
}
