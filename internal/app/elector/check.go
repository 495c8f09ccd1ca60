package elector

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
)

// startingBackoff is the time between probes until the first probe has passed. It is short, because
// a worker that has just started is not listening yet.
var startingBackoff = retry.Backoff{First: 50 * time.Millisecond, Max: time.Second}

// defaultCheckInterval matches the default interval of the agent's health checks.
const defaultCheckInterval = 10 * time.Second

// CheckInterval returns the time between probes: interval if it is positive, and otherwise a
// default that is short enough for three probes within failAfter (see Check.FailAfter).
func CheckInterval(interval, failAfter time.Duration) time.Duration {
	switch {
	case interval > 0:
		return interval
	case failAfter > 0:
		return min(defaultCheckInterval, failAfter/3)
	}
	return defaultCheckInterval
}

// watchHealth probes a worker until ctx ends, or until no probe has passed for Check.FailAfter, in
// which case it reports the worker as hung. It calls ready when the first probe passes.
func (c *Candidate) watchHealth(ctx context.Context, shard int, ready func()) {
	check := c.cfg.Check
	lastPass := time.Now() // the worker's start counts as a pass
	everPassed := false
	consecutiveFailures := 0
	failureReported := false
	for {
		deadline := time.Time{}
		if check.FailAfter > 0 {
			deadline = lastPass.Add(check.FailAfter)
		}
		err := probe(ctx, check, shard, deadline)
		if ctx.Err() != nil {
			return
		}
		stillStarting := !everPassed && time.Since(lastPass) < check.Interval
		switch {
		case err == nil && failureReported:
			failureReported = false
			c.enqueueNote(shard, "its check passes again")
			c.enqueue(func(time.Time) { c.machine.OnCheck(shard, true) })
		case err != nil && !failureReported && !stillStarting:
			failureReported = true
			c.enqueueNote(shard, "its check fails: "+err.Error())
			c.enqueue(func(time.Time) {
				c.machine.OnCheck(shard, false)
				c.notifyRolloutBlocked(shard)
			})
		}
		pause := check.Interval
		if err == nil {
			if !everPassed {
				ready()
			}
			lastPass = time.Now()
			deadline = lastPass.Add(check.FailAfter)
			everPassed = true
			consecutiveFailures = 0
		} else {
			if !everPassed {
				pause = min(pause, startingBackoff.Delay(consecutiveFailures))
			}
			consecutiveFailures++
		}
		if check.FailAfter > 0 && time.Until(deadline) <= pause && err != nil {
			if retry.Sleep(ctx, time.Until(deadline)) {
				reason := fmt.Sprintf("its check has not passed for %v: %v", check.FailAfter, err)
				c.enqueue(func(now time.Time) {
					c.shards[shard].hung = true
					c.abortRollout(shard, reason)
					c.machine.OnWorkerHung(now, shard, reason)
				})
			}
			return
		}
		if !retry.Sleep(ctx, pause) {
			return
		}
	}
}

// probe runs the check once. A zero deadline means no deadline.
func probe(ctx context.Context, check *Check, shard int, deadline time.Time) error {
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	return check.Probe(ctx, shard)
}

// enqueueNote sends a message to the user from outside the event loop.
func (c *Candidate) enqueueNote(shard int, text string) {
	c.enqueue(func(time.Time) { c.notify(shard, text, false) })
}
