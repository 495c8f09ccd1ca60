// Package sameredis decides whether this host may grant locks. A lock excludes only those who use the same Redis
// server, database and prefix, and the settings cannot show that: one URL may lead to a different server on each host.
// So members compare marks, which are the fencing tokens of a test lock.
//
// A [Vote] compares this host with a jury of members in the background. It refuses new locks until it knows the
// result, and while most jurors keep their locks elsewhere. It never ends a lock that is held. It takes test locks in
// Redis, and stores its result in the data dir. A [Prober] makes a single comparison, for the Vote and for `peer doctor`.
package sameredis

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/lockclient"
)

// A Vote tells whether most members share this agent's locks. Refusal and Warnings may be called from any goroutine,
// and before Start.
type Vote struct {
	agreement *agreement
	verdict   atomic.Pointer[splitVerdict]
	cancel    context.CancelFunc
	running   sync.WaitGroup
}

// Open returns a Vote that knows only the result in the data dir. Unless that is an agreement, the Vote refuses locks
// until it has been started and has counted the jury.
func Open(cfg Config) *Vote { return &Vote{agreement: openAgreement(cfg)} }

// Start begins to probe the jurors with p, which must have Locks. knowsJury reports whether the agent knows its cluster,
// or may take itself for the only member.
func (v *Vote) Start(p Prober, knowsJury func() bool) {
	ctx, cancel := context.WithCancel(context.Background())
	v.cancel = cancel
	v.running.Go(func() { v.run(ctx, p, knowsJury) })
}

// Stop ends the probes of a started Vote, and waits for them. The last verdict stays in force.
func (v *Vote) Stop() {
	v.cancel()
	v.running.Wait()
}

// run periodically probes the jurors, and publishes the verdict. It runs until ctx is done.
func (v *Vote) run(ctx context.Context, p Prober, knowsJury func() bool) {
	var comparisons lockComparisons
	for {
		// Fencing tokens, and so marks, derive from the Redis server's clock. Two agents that wrote
		// marks to different servers at the same instant could get equal marks. Jitter makes that
		// unlikely.
		interval := splitCheckInterval
		if v.awaitsComparison() {
			interval = firstCheckInterval
		}
		jitter := rand.N(interval / 4)
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval - jitter):
		}
		// Before the join, the view may lack most jurors. And without Redis, nothing can be compared.
		canCompare := knowsJury() && p.Locks.Stats().Up
		if v.awaitsComparison() && !canCompare {
			continue
		}
		view := p.Cluster.View()
		jury := juryOf(view)
		comparisons = comparisons.renewed(view, jury)
		v.probeJurors(ctx, p, jury, comparisons)
		verdict := comparisons.verdict(jury)
		v.verdict.Store(&verdict)
		if verdict.refusal != nil {
			v.agreement.record(false)
		} else if verdict.isAgreed && canCompare {
			v.agreement.record(true)
		}
	}
}

// probeJurors updates the comparisons that are due.
func (v *Vote) probeJurors(ctx context.Context, p Prober, jury []cluster.Member, comparisons lockComparisons) {
	due := slices.DeleteFunc(slices.Clone(jury), func(m cluster.Member) bool {
		c := comparisons[m.Name]
		return m.Self || c.resolved || time.Now().Before(c.nextCheck)
	})
	if len(due) == 0 {
		return
	}
	maxBackoff := maxSplitCheckInterval
	if v.awaitsComparison() {
		maxBackoff = splitCheckInterval / 2
	} else if v.Refusal() != nil {
		maxBackoff = maxRefusedCheckInterval
	}
	results, marks := p.Probe(ctx, due)
	for _, r := range results {
		c := comparisons[r.Member.Name]
		c.update(r, marks, p.Name, p.lockPlace(), maxBackoff)
		if w, differs := p.compareSettings(r.Member.Name, r); differs {
			c.settings = []api.Warning{w}
		}
	}
}

func (v *Vote) lastVerdict() splitVerdict {
	if verdict := v.verdict.Load(); verdict != nil {
		return *verdict
	}
	return splitVerdict{}
}

// Warnings returns warnings about the jurors that do not share this agent's locks, or its settings for them.
func (v *Vote) Warnings() []api.Warning { return v.lastVerdict().warnings }

// Refusal returns why this agent must grant no locks, or nil: most members keep theirs elsewhere, or as many
// as share this agent's. It returns lockclient.ErrUncompared until that is known.
func (v *Vote) Refusal() error {
	if v.awaitsComparison() {
		return lockclient.ErrUncompared
	}
	return v.lastVerdict().refusal
}

// awaitsComparison reports whether new locks wait for the first verdict.
func (v *Vote) awaitsComparison() bool {
	return !v.agreement.isReached.Load() && v.lastVerdict().refusal == nil
}
