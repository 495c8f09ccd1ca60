// Package stall detects stalled elections: a leader or shard that has had no working owner for too
// long. It has no goroutine, clock or socket, so the simulation tests of package elector/rules can
// run it against all their faults.
//
// A claim is a candidate's announcement that it owns a shard. A shard is unstable from the time it
// loses its owner, or its owner is known to be failing, until a claim has lasted long enough to
// count as stable. The shard is stalled if it stays unstable for longer than any ordinary handover.
// A new owner ends a stall within a second, unless it is a suspect: a candidate where the shard has failed
// before.
package stall

import (
	"maps"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

const (
	// Threshold is how long a shard may be unstable before it is stalled. It exceeds the 20 s that
	// a failover takes with the default lock TTL after the owner loses power, and leaves 5 s for
	// gossip and the observation interval, so that a stall is reported within 30 s.
	Threshold = 25 * time.Second
	// StableAfter is how long a claim must last to make its shard stable. It equals the time after
	// which the elector considers a worker stable.
	StableAfter = 10 * time.Second
	// SuspectStableAfter replaces StableAfter for a candidate whose workers have failed.
	SuspectStableAfter = 25 * time.Second
	// minClaimAge is how long a claim must last to count at all, so that it takes two observations.
	// A single one may happen to see a worker that crashes within milliseconds.
	minClaimAge = 500 * time.Millisecond
)

// A Detector detects the stalls of one election. Its zero value is ready for use.
type Detector struct{ shards []shardState }

type shardState struct {
	fence         uint64 // the fencing token of the current claim; 0 without a claim
	owner         string // the ID of the claiming candidate
	claimedAt     time.Time
	unstableSince time.Time       // zero while the shard works
	suspects      map[string]bool // the IDs of the candidates where it has failed since unstableSince
}

// A Stall lists the stalled shards of an election.
type Stall struct {
	Shards []int
	Since  time.Time // when the earliest of these shards became unstable
}

// Observe records the live candidates of an election, and returns the stalled shards. shards is the
// number of shards, or 0 for a single leader. unhealthy contains the shards whose owner's health
// check fails. Call Observe about once a second.
func (d *Detector) Observe(now time.Time, shards int, candidates []api.Candidate, unhealthy map[int]bool) Stall {
	if len(d.shards) != max(shards, 1) {
		d.shards = make([]shardState, max(shards, 1))
	}
	claims := make([]claim, len(d.shards))
	for _, c := range candidates {
		if c.Shards != shards {
			continue
		}
		for _, o := range c.Owned {
			if !unhealthy[o.Shard] {
				claims[o.Shard] = claim{c.ID, o.Fence, isFailing(c)}
			}
		}
		// Among the holders of a semaphore's slots, the oldest is the best evidence of stable work.
		slot := c.State.Slot
		oldest := claims[0].fence == 0 || slot < claims[0].fence
		if slot != 0 && oldest {
			claims[0] = claim{c.ID, slot, isFailing(c)}
		}
		for _, i := range c.State.Failing {
			if !unhealthy[i] { // a worker whose check fails has not ended, and may recover at once
				d.shards[i].addSuspect(c.ID)
			}
		}
		if shards == 0 && isFailing(c) {
			d.shards[0].addSuspect(c.ID)
		}
	}
	var out Stall
	for i := range d.shards {
		s := &d.shards[i]
		if claims[i].fence != s.fence && s.endedHealthy(now, i, candidates) {
			s.markStable()
		}
		if !s.observe(now, claims[i]) {
			continue
		}
		out.Shards = append(out.Shards, i)
		if out.Since.IsZero() || s.unstableSince.Before(out.Since) {
			out.Since = s.unstableSince
		}
	}
	d.pruneSuspects(candidates)
	return out
}

// A claim identifies the announced owner of a shard. The zero value means no owner.
type claim struct {
	candidate string
	fence     uint64
	failing   bool // the candidate says that its workers keep failing
}

func isFailing(c api.Candidate) bool {
	return c.State.Ineligible == api.IneligibleFailing
}

func (s *shardState) addSuspect(candidate string) {
	if s.suspects == nil {
		s.suspects = map[string]bool{}
	}
	s.suspects[candidate] = true
}

func (s *shardState) markStable() {
	s.unstableSince = time.Time{}
	s.suspects = nil
}

// endedHealthy reports whether the previous claim to shard i ended without a failure: it lasted
// about StableAfter or longer, and its candidate is not failing. A recovered host may hand a shard
// over as soon as its worker is stable, before the Detector has seen the claim become stable.
func (s *shardState) endedHealthy(now time.Time, i int, candidates []api.Candidate) bool {
	const unobserved = 2 * time.Second // up to one observation interval at each end of the claim
	ownerIsHealthy := func(c api.Candidate) bool {
		return c.ID == s.owner && !isFailing(c) && !slices.Contains(c.State.Failing, i)
	}
	return s.fence != 0 && now.Sub(s.claimedAt) >= StableAfter-unobserved && slices.ContainsFunc(candidates, ownerIsHealthy)
}

// observe records the current claim, and reports whether the shard is stalled.
func (s *shardState) observe(now time.Time, c claim) bool {
	if c.fence != s.fence {
		s.fence = c.fence
		s.owner = c.candidate
		s.claimedAt = now
	}
	if c.failing {
		s.addSuspect(c.candidate)
	}
	required := StableAfter
	if s.suspects[c.candidate] {
		required = SuspectStableAfter
	}
	// A worker that hangs, or fails slowly, may last longer than that. Its candidate knows.
	stable := now.Sub(s.claimedAt) >= required && !c.failing
	claimed := c.fence != 0 && now.Sub(s.claimedAt) >= minClaimAge
	if claimed && (stable || len(s.suspects) == 0) {
		s.markStable()
		return false
	}
	if s.unstableSince.IsZero() {
		s.unstableSince = now
	}
	trusted := claimed && !s.suspects[c.candidate]
	return !trusted && now.Sub(s.unstableSince) >= Threshold
}

// pruneSuspects drops the suspects that are no longer candidates, as after the deploy of a fix.
func (d *Detector) pruneSuspects(candidates []api.Candidate) {
	present := map[string]bool{}
	for _, c := range candidates {
		present[c.ID] = true
	}
	for i := range d.shards {
		maps.DeleteFunc(d.shards[i].suspects, func(id string, _ bool) bool { return !present[id] })
	}
}
