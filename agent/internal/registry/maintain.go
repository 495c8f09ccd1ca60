package registry

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/agent/internal/sidefile"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/checks"
)

const (
	// storeRetryInterval is the wait before a file is written again after an error, such as a full disk.
	storeRetryInterval = 30 * time.Second
	// minMaintenanceInterval is the minimum time between two iterations of maintainer.run. It limits CPU
	// use, because each iteration visits all services.
	minMaintenanceInterval = 100 * time.Millisecond
)

// maintainer does the background work of a Registry that may block on the disk: it removes
// expired services, stores the health reports of TTL checks, the ports that have listened and the
// crashed instances, and retries failed writes of the state file.
type maintainer struct {
	registry          *Registry
	wake              signal
	reports           reportFile
	ports             *sidefile.File[storedPorts]
	crashes           *sidefile.File[storedCrashes]
	expiredConfigured map[string]bool // keys of configured services that have expired and are not announced
}

func (m *maintainer) run(ctx context.Context) {
	for {
		wait := min(m.expire(), m.reports.store(m.registry, false), m.storePorts(), m.storeCrashes())
		if err := m.registry.flush(); errors.Is(err, diskqueue.ErrTimeout) {
			wait = min(wait, time.Second) // the write may finish late and store a rejected change: overwrite it soon
		} else if err != nil {
			wait = min(wait, storeRetryInterval)
		}
		due := time.After(wait)
		select {
		case <-ctx.Done():
			return
		case <-time.After(minMaintenanceInterval):
		}
		select {
		case <-ctx.Done():
			return
		case <-due:
		case <-m.wake:
		}
	}
}

// nothingDue is a duration longer than any expiry. It means that nothing is due.
const nothingDue = maxExpireAfter + time.Hour

// untilExpiry returns how much longer the health checks of e may stay critical before e expires.
// Time before e was registered, or before the agent started, does not count, so an instance that
// has just registered again gets the full period. A held instance expires only after its last
// holder has left.
func (e *entry) untilExpiry(c *checks.Checker) time.Duration {
	if e.isHeld() {
		return nothingDue
	}
	if e.isAbandoned() {
		return cmp.Or(e.ExpireAfter, defaultHoldExpiry) - time.Since(e.hold.since)
	}
	left := nothingDue
	statuses := c.Statuses(e.Key())
	for i, st := range statuses[:min(len(statuses), len(e.Checks))] {
		if after := cmp.Or(e.Checks[i].ExpireAfter, e.ExpireAfter); after > 0 && st.Health == checks.Critical {
			criticalFor := min(time.Since(st.Since), time.Since(e.added))
			left = min(left, after-criticalFor)
		}
	}
	return left
}

// expire deregisters the services that have been critical for their ExpireAfter, and returns the
// time until the next expiry. A service from the configuration is not deregistered, because no
// client would register it again. It is only left out of gossip until its checks pass.
func (m *maintainer) expire() time.Duration {
	r := m.registry
	next := nothingDue
	expiredConfigured := map[string]bool{}
	var expired []*entry
	for _, e := range r.host.Load().services {
		left := e.untilExpiry(r.checks)
		if e.isLeftover() {
			left = r.untilLeftoverCheck(e)
		}
		switch {
		case left > 0:
			next = min(next, left)
		case !e.FromConfig:
			expired = append(expired, e)
		default:
			expiredConfigured[e.Key()] = true
			if !m.expiredConfigured[e.Key()] {
				r.logger.Warn("a service has been critical for longer than expire_after; it is not announced until its checks pass",
					"service", text.Clip(e.Key()))
				r.announcer.markChanged()
			}
		}
	}
	m.expiredConfigured = expiredConfigured
	if expired == nil {
		return next
	}
	// The removal takes effect even if the disk is full; flush stores it later.
	_ = r.applyAndStore(true, func(h *hostState) error {
		for _, e := range expired {
			if h.find(e.Key()) != e { // it was registered again just now
				continue
			}
			h.remove(e)
			if e.isLeftover() {
				r.logger.Info("removing a crashed instance that has been replaced or has expired", "service", text.Clip(e.Key()))
			} else {
				r.logger.Warn("a service has been critical for longer than expire_after; deregistering it", "service", text.Clip(e.Key()))
			}
		}
		return nil
	})
	return next
}
