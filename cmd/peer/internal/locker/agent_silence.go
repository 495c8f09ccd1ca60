//go:build unix

package locker

import (
	"context"
	"errors"
	"fmt"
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
	limit    time.Duration // Request.SilentAgentLimit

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

// run watches until ctx ends, and then returns nil. It returns an error if the agent has not responded to the
// request at all within the limit. A request that has been answered keeps waiting, as in any other outage.
func (w *silenceWatch) run(ctx context.Context) error {
	began := time.Now()
	isReported := false
	for retry.Sleep(ctx, agentReplyTimeout) {
		addr, isSilent := w.probe(ctx)
		waited := time.Since(began)
		isOverLimit := w.limit > 0 && waited >= w.limit
		w.mu.Lock()
		givesUp := isSilent && isOverLimit && w.lastEvent.IsZero()
		if isSilent && !isReported && !givesUp {
			w.observer.AgentEnded(addr, ErrAgentSilent)
		}
		w.mu.Unlock()
		if givesUp {
			return &NoAgentError{Addr: addr, Err: fmt.Errorf("%w for %v", ErrAgentSilent, waited.Round(time.Second))}
		}
		isReported = isSilent
	}
	return nil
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
