package leases

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient"
)

// A holder whose lock cannot be renewed stops its job shortly before the lock expires, and then sends
// an ordinary release. This file tells that from a job that has finished. A release counts as a loss
// if renewals were failing and the holder's stop margin had begun, or if the holder reports its run as
// lost. That affects only events, and so the metrics and the log. The holder gets the same response.

const (
	// defaultGrace is the default --grace of `peer lock`, unless a third of the TTL is shorter.
	defaultGrace = 5 * time.Second
	// maxTransit allows for the time that a request takes to reach the agent. The holder counts from
	// when it sent the request, so its deadline is that much earlier than the agent's.
	maxTransit = 250 * time.Millisecond
)

// An outcome records how the end of a lease is reported, so that a loss is reported only once.
type outcome struct {
	state atomic.Int32

	firstRelease sync.Once
	gaveUp       bool // the release is reported as a loss; set by firstRelease
}

// The states of an outcome.
const (
	outcomeOpen = iota
	outcomeReleased
	outcomeLost
)

// stopTime returns when a holder with the default settings stops its job, unless l is renewed.
func (l *liveLease) stopTime() time.Time {
	if !l.streamed {
		return l.Deadline().Add(-l.ttl / 10) // as the Go, Python and Node clients do
	}
	lease := lockclient.Lease{Sent: l.Deadline().Add(-l.ttl), TTL: l.ttl}
	return lease.Deadlines(lease.Sent, min(defaultGrace, l.ttl/3)).Term
}

// holderHadToStop reports whether renewals have failed, or gone unanswered, until l's stop time.
func (l *liveLease) holderHadToStop() bool {
	wantsRenewal := l.streamed || l.awaitsRenewal.Load()
	return wantsRenewal && time.Until(l.stopTime()) <= min(l.ttl/20, maxTransit)
}

// Release releases the lock, and reports it as lost if its holder had to stop.
func (l *liveLease) Release(ctx context.Context) error { return l.release(ctx, private.RideOut{}) }

func (l *liveLease) release(ctx context.Context, rideOut private.RideOut) error {
	o := l.outcome
	o.firstRelease.Do(func() {
		if l.Err() != nil || l.holderHadToStop() {
			o.state.Store(outcomeLost)
		}
		o.gaveUp = !o.state.CompareAndSwap(outcomeOpen, outcomeReleased)
	})
	err := lockclient.Private(private.LockOptions{RideOut: rideOut, GaveUp: o.gaveUp}).Release(ctx, l.Lock)
	if errors.Is(err, lockclient.ErrLost) {
		o.state.Store(outcomeLost)
	}
	return err
}

// recordLostRun handles a holder's report that it had to stop the run under the lease id. Its release
// may have looked ordinary, because --grace was long, or because Redis came back while the job was
// stopping.
func (t *Table) recordLostRun(name, id string) {
	live, ended, err := t.findLease(name, api.LeaseRequest{Lease: id})
	if err != nil {
		return
	}
	if live != nil {
		ended = endedLease{fence: live.Fence(), outcome: live.outcome}
	}
	before := ended.outcome.state.Swap(outcomeLost)
	if before != outcomeReleased || t.onLoss == nil {
		return
	}
	t.onLoss(lockclient.Event{
		Type: lockclient.LockLost, Name: name, Fence: ended.fence, At: time.Now(),
		Err: lockclient.ErrExpired, Reason: "its holder had to stop because the lock was not renewed in time",
	})
}
