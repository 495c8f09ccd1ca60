package elector

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/app/elector/rules"
)

// settleTime is how long a restarted worker without a health check must run to count as ready. A
// broken version of a program usually exits within this time.
const settleTime = time.Second

// A rollout restarts the workers of this candidate one by one.
type rollout struct {
	active  bool
	shard   int     // the shard whose new worker is not ready yet
	pending []*Term // the workers that remain to be restarted
}

// RestartWorkers performs a rolling restart of the running workers, each under its lock. The next
// worker is stopped when the health check of the previous one has passed. If a new worker fails
// before that, the remaining workers keep running. A call during a rollout starts a new one,
// beginning with the worker that is not ready yet. So if the next version is broken too, still only
// that one worker is down.
func (c *Candidate) RestartWorkers() { c.enqueue(c.beginRollout) }

// ForgetFailures makes this candidate eligible again if its workers have failed, for a caller that
// has deployed a new version of them. RestartWorkers includes it.
func (c *Candidate) ForgetFailures() { c.enqueue(func(time.Time) { c.machine.ForgetFailures() }) }

func (c *Candidate) beginRollout(now time.Time) {
	c.machine.ForgetFailures()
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
		return // the shard's next worker has not started yet, so it will run the new version
	}
	c.restartNext(now)
}

// restartNext restarts the next pending worker. It skips workers that have ended in the meantime.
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

// rolloutAwaits reports whether the rollout is waiting for the worker of shard to become ready.
func (c *Candidate) rolloutAwaits(shard int) bool {
	return c.rollout.active && c.rollout.shard == shard
}

// onWorkerReady continues the rollout if it was waiting for this worker.
func (c *Candidate) onWorkerReady(now time.Time, term *Term) {
	if s := &c.shards[term.Shard]; c.rolloutAwaits(term.Shard) && s.term == term && !s.restarting {
		c.restartNext(now)
	}
}

// abortRollout aborts the rollout if it is waiting for the worker of shard, which will not become
// ready.
func (c *Candidate) abortRollout(shard int, reason string) {
	if !c.rolloutAwaits(shard) {
		return
	}
	if remaining := len(c.rollout.pending); remaining > 0 && !c.shuttingDown {
		c.notify(shard, fmt.Sprintf("%s; the restart ends here, with %d not restarted", reason, remaining), false)
	}
	c.rollout = rollout{}
}

// notifyRolloutBlocked tells the user if the failing health check of shard holds up the rollout.
func (c *Candidate) notifyRolloutBlocked(shard int) {
	if remaining := len(c.rollout.pending); remaining > 0 && c.rolloutAwaits(shard) {
		c.notify(shard, fmt.Sprintf("the restart of %d more waits until this check passes", remaining), false)
	}
}

// readyAfterSettling calls ready after settleTime, unless ctx ends or the worker exits first.
func readyAfterSettling(ctx context.Context, exited <-chan struct{}, ready func()) {
	select {
	case <-time.After(settleTime):
		ready()
	case <-exited:
	case <-ctx.Done():
	}
}
