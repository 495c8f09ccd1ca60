package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/peerhq/peer/cluster"
)

// An abandoned instance without an ExpireAfter of its own stays for defaultHoldExpiry. If its process has
// crashed, it then becomes a leftover. A leftover stays while its service has no healthy instance in the
// cluster, because the service would otherwise vanish from the status as if it had recovered. It has no
// other purpose, so it reserves neither its name, its id nor any quota. A crashed instance that
// is restored after a restart of the agent is a leftover from the start.
const (
	// defaultHoldExpiry gives an alert time to fire. PeerServiceDegraded must wait at least two minutes less.
	defaultHoldExpiry = 10 * time.Minute
	// maxLeftoverAge removes a service that was retired without a clean stop.
	maxLeftoverAge = 7 * 24 * time.Hour
	// leftoverCheckInterval is how often the maintainer looks for a healthy instance on other hosts.
	leftoverCheckInterval = 5 * time.Second
)

func (s Service) isLeftover() bool {
	if !s.hasCrashed() {
		return false
	}
	isPastDefaultExpiry := s.ExpireAfter == 0 && time.Since(s.hold.since) >= defaultHoldExpiry
	return s.hold.restored || isPastDefaultExpiry
}

// untilLeftoverExpiry returns how much longer the leftover s stays if its service does not recover.
func (s Service) untilLeftoverExpiry() time.Duration {
	return cmp.Or(s.ExpireAfter, maxLeftoverAge) - time.Since(s.hold.since)
}

// untilLeftoverCheck returns when to look at the leftover e again, or no more than 0 if it has expired.
func (r *Registry) untilLeftoverCheck(e *entry) time.Duration {
	anyTags := cluster.Service{Name: e.Name, ID: e.ID, Local: e.Local}
	if len(r.cfg.Replacements(anyTags)) > 0 {
		return 0
	}
	// A restored instance is checked often at first, because the agent is about to learn of the other hosts.
	interval := min(max(time.Since(e.added), minMaintenanceInterval), leftoverCheckInterval)
	return min(interval, e.untilLeftoverExpiry())
}

// removeLeftovers removes the leftovers that have one of these words as their name or key.
func (h *hostState) removeLeftovers(words ...string) {
	for _, word := range words {
		folded := foldCase(word)
		h.services = slices.DeleteFunc(h.services, func(e *entry) bool {
			isNamed := e.foldedName == folded || e.Key() == word
			return isNamed && e.isLeftover()
		})
	}
}
