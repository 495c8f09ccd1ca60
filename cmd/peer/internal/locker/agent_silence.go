//go:build unix

package locker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// waitingEventInterval is how often an agent repeats its last event to a waiter.
	waitingEventInterval = 15 * time.Second
	// agentReplyTimeout is how long the agent may take to answer, in addition to the wait for the lock.
	// It is longer than the agent's own timeout for Redis, and than the three seconds of the first lock ever.
	agentReplyTimeout = 3900 * time.Millisecond
	// liveAgentAllowance is added for an agent that is live. It needs both of those times, one after the
	// other, to find out why it cannot grant the first lock.
	liveAgentAllowance = 3 * time.Second
	// livenessTimeout is the last part of agentReplyTimeout, in which the agent can show that it is live.
	livenessTimeout = time.Second
)

// A silenceWatch finds out whether an agent that sends a waiter no event has hung. It may instead be waiting for a
// silent Redis, so the watch asks whether it is live.
type silenceWatch struct {
	locker   agentLocker
	observer Observer

	mu        sync.Mutex // also keeps the calls of observer apart
	lastEvent time.Time  // zero before the first
}

// heard records an event, and calls handle for it.
func (w *silenceWatch) heard(handle func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastEvent = time.Now()
	handle()
}

// run tells the observer whenever the agent falls silent, until ctx ends.
func (w *silenceWatch) run(ctx context.Context) {
	isReported := false
	for retry.Sleep(ctx, agentReplyTimeout) {
		addr, isSilent := w.probe(ctx)
		if isSilent && !isReported {
			w.mu.Lock()
			w.observer.AgentEnded(addr, ErrAgentSilent)
			w.mu.Unlock()
		}
		isReported = isSilent
	}
}

func (w *silenceWatch) isEventOverdue() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.lastEvent) > waitingEventInterval+agentReplyTimeout
}

// probe reports whether an event is overdue, and the agent leaves a question about its liveness unanswered.
func (w *silenceWatch) probe(ctx context.Context) (addr string, isSilent bool) {
	if !w.isEventOverdue() {
		return "", false
	}
	addr, err := w.askIfLive(ctx, agentReplyTimeout)
	return addr, errors.Is(err, ErrAgentSilent) && w.isEventOverdue()
}

// askIfLive returns ErrAgentSilent if the agent does not respond within timeout.
func (w *silenceWatch) askIfLive(ctx context.Context, timeout time.Duration) (addr string, err error) {
	client, err := w.locker.client()
	if err != nil {
		return "", err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrAgentSilent)
	defer cancel()
	if _, err = client.Live(ctx); err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return client.Addr(), err
}

// awaitTimeout returns when ctx ends, or when the agent should have answered a request that may wait this long.
func (w *silenceWatch) awaitTimeout(ctx context.Context, wait time.Duration) error {
	began := time.Now()
	limit := wait + agentReplyTimeout
	if retry.Sleep(ctx, limit-livenessTimeout) {
		if _, err := w.askIfLive(ctx, livenessTimeout); !errors.Is(err, ErrAgentSilent) {
			limit += liveAgentAllowance
		}
		retry.Sleep(ctx, limit-time.Since(began))
	}
	return fmt.Errorf("%w within %v", ErrAgentSilent, limit)
}
