package registry

import (
	"slices"
	"time"

	"github.com/peerhq/peer/cluster"
)

// An abandoned instance without an ExpireAfter of its own stays for defaultHoldExpiry. If its process has
// crashed, it then becomes a leftover. A leftover stays while its service has no healthy instance in the
// cluster, because the service would otherwise vanish from the status as if it had recovered. It has no
// other purpose, so it reserves neither its name, its id nor any quota.
const (
	// defaultHoldExpiry gives an alert time to fire. PeerServiceDegraded must wait at least two minutes less.
	defaultHoldExpiry = 10 * time.Minute
	// maxLeftoverAge removes a service that was retired without a clean stop.
	maxLeftoverAge = 7 * 24 * time.Hour
	// leftoverCheckInterval is how often the maintainer looks for a healthy instance on other hosts.
	leftoverCheckInterval = 5 * time.Second
)

func (s Service) isLeftover() bool {
	hasCrashed := s.isAbandoned() && !s.hold.released
	return hasCrashed && s.ExpireAfter == 0 && time.Since(s.hold.since) >= defaultHoldExpiry
}

// untilLeftoverCheck returns when to look at the leftover e again, or no more than 0 if it has expired.
func (r *Registry) untilLeftoverCheck(e *entry) time.Duration {
	anyTags := cluster.Service{Name: e.Name, ID: e.ID, Local: e.Local}
	if len(r.cfg.Replacements(anyTags)) > 0 {
		return 0
	}
	return min(leftoverCheckInterval, maxLeftoverAge-time.Since(e.hold.since))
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
