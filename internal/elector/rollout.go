package elector

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/elector/rules"
	"github.com/peerhq/peer/internal/retry"
)

// settleTime is how long a restarted worker without a check must run to count as ready. A release
// that cannot start mostly ends within it.
const settleTime = time.Second

// A rollout restarts the workers of this candidate one by one.
type rollout struct {
	active  bool
	shard   int     // whose new worker is not ready yet
	pending []*Term // that are still to be restarted
}

// RestartWorkers restarts the workers that run now one by one, each under its lock. The next one is
// stopped when the check of the last has passed. If a new worker fails before that, the rest keep
// running. A further call begins again, with the worker that is not ready, so that a second bad
// release stops no second worker.
func (c *Candidate) RestartWorkers() { c.enqueue(c.beginRollout) }

func (c *Candidate) beginRollout(now time.Time) {
	r := &c.rollout
	r.pending = nil
	first := 0
	if r.active {
		first = r.shard
	}
	for i := range c.shards {
		if s := &c.shards[(first+i)%len(c.shards)]; s.term != nil && !s.restarting {
			r.pending = append(r.pending, s.term)
		}
	}
	if r.active && c.shards[r.shard].restarting {
		return // its next worker is yet to start, and so is of the new release
	}
	c.restartNext(now)
}

// restartNext restarts the next pending worker. It skips those that have ended meanwhile.
func (c *Candidate) restartNext(now time.Time) {
	r := &c.rollout
	for len(r.pending) > 0 {
		term := r.pending[0]
		r.pending = r.pending[1:]
		if s := &c.shards[term.Shard]; s.term == term && c.machine.Restart(now, term.Shard) {
			s.restarting = true
			r.active = true
			r.shard = term.Shard
			return
		}
	}
	if r.active {
		r.active = false
		c.notify(rules.None, "the restart is complete", false)
	}
}

func (c *Candidate) rolloutAwaits(shard int) bool {
	return c.rollout.active && c.rollout.shard == shard
}

func (c *Candidate) workerReady(now time.Time, term *Term) {
	if s := &c.shards[term.Shard]; c.rolloutAwaits(term.Shard) && s.term == term && !s.restarting {
		c.restartNext(now)
	}
}

// haltRollout ends the rollout if it waits for the worker of shard, which will not get ready.
func (c *Candidate) haltRollout(shard int, reason string) {
	if !c.rolloutAwaits(shard) {
		return
	}
	if left := len(c.rollout.pending); left > 0 && !c.ending {
		c.notify(shard, fmt.Sprintf("%s; the restart ends here, with %d not restarted", reason, left), false)
	}
	c.rollout = rollout{}
}

func (c *Candidate) notifyRolloutBlocked(shard int) {
	if left := len(c.rollout.pending); left > 0 && c.rolloutAwaits(shard) {
		c.notify(shard, fmt.Sprintf("the restart of %d more waits until this check passes", left), false)
	}
}

func readyAfterSettling(ctx context.Context, ready func()) {
	if retry.Sleep(ctx, settleTime) {
		ready()
	}
}
