//go:build unix

package locker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
)

// waitingEventInterval is how often an agent repeats its last event to a waiter.
const waitingEventInterval = 15 * time.Second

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
	client, err := w.locker.connector.Client(api.WithDialer(w.locker.connect))
	if err != nil {
		return "", false
	}
	defer client.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, agentReplyTimeout, ErrAgentSilent)
	defer cancel()
	_, err = client.Live(ctx)
	hasTimedOut := err != nil && errors.Is(context.Cause(ctx), ErrAgentSilent)
	return client.Addr(), hasTimedOut && w.isEventOverdue()
}
