package registry

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
)

// To announce is to publish this host's state through gossip. A single change is announced at
// once. The changes of a burst, such as a deployment or a rebalancing, are batched, unless a
// reader waits for them in Sync. Every announcement contains all services of the host, and every
// member decodes it, so the minimum interval between two announcements grows with the number of
// services, to 100 ms for 500.
const (
	minAnnounceInterval        = 20 * time.Millisecond
	announceIntervalPerService = 200 * time.Microsecond
)

// Announcement is the state that this host announces to the cluster.
type Announcement struct {
	Tags        map[string]string
	Services    []cluster.Service
	Draining    bool
	DrainReason string
}

// Announcement returns the state that this host should announce now, without its election
// candidates.
func (r *Registry) Announcement() Announcement {
	h := r.host.Load()
	out := Announcement{Tags: h.overrides.applyTags(h.tags)}
	if d := h.overrides.HostDrain; d != nil {
		out.Draining = true
		out.DrainReason = *d
	}
	for _, e := range h.services {
		if e.FromConfig && e.untilExpiry(r.checks) <= 0 {
			continue
		}
		s := h.announcedService(e)
		statuses := r.CheckStatuses(s.Key())
		hasPortFinding := len(statuses) == 1 && statuses[0].Kind == string(api.CheckPort) && !e.isAbandoned()
		if len(e.activeChecks()) > 0 || hasPortFinding {
			s.Health, s.HealthCause = checks.Summarize(statuses)
			s.Slow = r.isSlow(s.Key(), statuses)
		} else if e.hold != nil {
			st := e.hold.status()
			s.Health = st.Health
			s.HealthCause = st.Cause
		}
		out.Services = append(out.Services, s)
	}
	return out
}

// isSlow reports whether late answers are the only fault of a service whose checks have these statuses.
func (r *Registry) isSlow(key string, statuses []checks.Status) bool {
	_, hasPortFault := r.ports.Finding(key)
	return !hasPortFault && checks.OnlySlow(statuses)
}

// Sync returns when the cluster's View contains all changes that were made before the
// call. Handlers of service queries call it first, so that a client can read its own
// writes. Without a pending change it costs two atomic loads.
func (r *Registry) Sync() {
	if a := &r.announcer; a.announcedChanges.Load() < a.changes.Load() {
		a.announce()
	}
}

// announcer passes this host's tags, services, election candidates and drain state to the
// cluster when they have changed. The cluster gossips them as this member's record.
type announcer struct {
	registry *Registry
	cluster  *cluster.Cluster
	resolver *election.Resolver
	wake     signal

	changes          atomic.Uint64 // counts the changes
	announcedChanges atomic.Uint64 // the value of changes at the last announcement

	mu              sync.Mutex // held during an announcement, to keep announcements in order
	running         bool
	candidateChecks map[string]checks.Spec // the running health checks of elected owners' instances, by id
}

// markChanged records a change and wakes the announcer, without blocking. A later Sync waits until the
// change is announced.
func (a *announcer) markChanged() {
	a.changes.Add(1)
	a.wake.send()
}

func (a *announcer) setRunning(running bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running = running
}

func (a *announcer) run(ctx context.Context) {
	defer a.setRunning(false)
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		}
		if !a.announce() {
			continue
		}
		gap := minAnnounceInterval
		// On a host with election candidates the gap stays short, because a longer one would
		// delay the announcement of a new leader.
		if h := a.registry.host.Load(); len(h.candidates) == 0 {
			gap = max(gap, time.Duration(len(h.services))*announceIntervalPerService)
		}
		select {
		case <-ctx.Done():
		case <-time.After(gap):
		}
	}
}

// announce publishes the pending changes, and reports whether this member's record
// changed.
func (a *announcer) announce() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.running {
		return false
	}
	r := a.registry
	defer a.announcedChanges.Store(a.changes.Load())
	self := a.cluster.Self()
	announcement := r.Announcement()
	h := r.host.Load()
	elected := election.NewAnnouncement(h.candidates, func(name string, c cluster.Claim) bool { return a.resolver.Superseded(self.Instance, name, c) })
	for i, c := range elected.Candidates {
		_, drained := h.overrides.ServiceDrains[c.Service]
		elected.Candidates[i] = election.WithDrain(c, drained)
	}
	a.syncChecks(h, elected.Checks)
	for _, s := range elected.Instances {
		if _, checked := elected.Checks[s.ID]; checked {
			s.Health, s.HealthCause = checks.Summarize(r.checks.Statuses(s.ID))
		}
		announcement.Services = append(announcement.Services, s)
	}
	if err := a.send(self, announcement, elected.Candidates); err != nil {
		r.logger.Warn("failed to announce this host's services and tags; retrying at the next change", "err", err)
	}
	return a.cluster.Self().Index != self.Index
}

// syncChecks starts the health checks in specs, and stops the ones that are no longer in it. A
// candidate announces one service instance for each shard that it owns; specs has the checks of
// those instances, by instance id.
func (a *announcer) syncChecks(h *hostState, specs map[string]checks.Spec) {
	for id := range a.candidateChecks {
		_, wanted := specs[id]
		service := h.find(id)
		usedByService := service != nil && len(service.Checks) > 0
		if !wanted && !usedByService {
			_ = a.registry.checks.Set(id) // cannot fail without specs
		}
	}
	for id, spec := range specs {
		_ = a.registry.checks.Set(id, spec) // validated with the candidacy
	}
	a.candidateChecks = specs
}

// send announces the parts of want and candidates that differ from self, the current
// record.
func (a *announcer) send(self cluster.Member, want Announcement, candidates []cluster.Candidate) error {
	var errs []error
	if want.Draining != self.Draining || want.DrainReason != self.DrainReason {
		errs = append(errs, a.cluster.SetDraining(want.Draining, want.DrainReason))
	}
	// The record has a size limit. New tags may need the space that removed services free, and
	// vice versa. So tags that do not fit yet are set again after the services.
	retryTags := !maps.Equal(want.Tags, self.Tags) && a.cluster.SetTags(want.Tags) != nil
	hasServices := len(want.Services)+len(self.Services) > 0
	servicesChanged := hasServices && !reflect.DeepEqual(want.Services, self.Services)
	if servicesChanged || !reflect.DeepEqual(candidates, self.Candidates) {
		errs = append(errs, a.cluster.SetCandidates(candidates, want.Services))
	}
	if retryTags {
		errs = append(errs, a.cluster.SetTags(want.Tags))
	}
	return errors.Join(errs...)
}
