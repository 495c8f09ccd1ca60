package registry

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/agent/internal/text"
)

// storedCrashes is the content of crashed.json. A running process announces its instance again after a restart of the
// agent, but a crashed one cannot, and its service would vanish from the status as if it had recovered.
type storedCrashes struct {
	Node      string        `json:"node"` // the member that wrote the file
	Instances []storedCrash `json:"instances"`
}

// A storedCrash has no checks, because those of a crashed instance do not run.
type storedCrash struct {
	storedService
	CrashedAt time.Time `json:"crashed_at"`
}

// restoreCrashes adds the crashed instances of the previous agent to h, as leftovers.
func (r *Registry) restoreCrashes(h *hostState) {
	file, stored := sidefile.Open[storedCrashes](sidefile.Config{
		Dir: r.cfg.DataDir, Name: "crashed.json", Schema: "peer.crashed/v1", FS: r.cfg.FS, Logger: r.logger,
	})
	r.maintainer.crashes = file
	if stored.Node != r.cfg.Node {
		return
	}
	for _, crash := range stored.Instances {
		s := crash.service()
		age := max(time.Since(crash.CrashedAt), 0) // the clock may have been set back
		// The next process must not inherit a drain, because the maintenance mode ends with the agent.
		s.hold = &holdState{since: time.Now().Add(-age), drainRequested: s.Draining, restored: true}
		if s.untilLeftoverExpiry() <= 0 || h.needsNameOrKeyOf(s) {
			continue
		}
		if err := h.restore(s, r.cfg.SingleHost); err != nil {
			r.logger.Warn("failed to restore a crashed instance; dropping it", "service", text.Clip(s.Key()), "err", text.OneLine(err))
		}
	}
	h.evictAbandoned(nil)
}

// needsNameOrKeyOf reports whether a configured or registered service would have displaced the leftover s.
func (h *hostState) needsNameOrKeyOf(s Service) bool {
	return slices.ContainsFunc(h.services, func(e *entry) bool {
		return e.hold == nil && (e.foldedName == foldCase(s.Name) || e.Key() == s.Key() || e.Name == s.Key())
	})
}

// storeCrashes updates crashed.json, and returns the time until it should be called again.
func (m *maintainer) storeCrashes() time.Duration {
	var current storedCrashes
	for _, e := range m.registry.host.Load().services {
		if e.hasCrashed() {
			current.Node = m.registry.cfg.Node
			current.Instances = append(current.Instances, storedCrash{storedWithoutChecks(e.Service), e.hold.since.UTC()})
		}
	}
	if _, err := m.crashes.Store(current); err != nil {
		return storeRetryInterval
	}
	return nothingDue
}
