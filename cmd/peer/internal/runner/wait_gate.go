//go:build unix

package runner

import (
	"context"
	"errors"
	"sync"
)

// errSuspending cancels a wait for a lock because this process is about to be suspended.
var errSuspending = errors.New("suspending")

// A waitGate admits this process's waits for locks. Closing it cancels them, and holds back new ones.
// The zero value is open.
type waitGate struct {
	mu       sync.Mutex
	waits    map[context.Context]context.CancelCauseFunc
	emptied  chan struct{} // closed when the last wait has left a closed gate; nil afterwards
	reopened chan struct{} // nil while the gate is open
}

// enter blocks while the gate is closed. It returns a context that also ends with errSuspending when
// the gate closes. The caller must pass that context to leave, once its request is out of the queue.
func (g *waitGate) enter(ctx context.Context) (context.Context, error) {
	for {
		wait, reopened := g.tryEnter(ctx)
		if wait != nil {
			return wait, nil
		}
		select {
		case <-reopened:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (g *waitGate) tryEnter(ctx context.Context) (wait context.Context, reopened <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reopened != nil {
		return nil, g.reopened
	}
	if g.waits == nil {
		g.waits = map[context.Context]context.CancelCauseFunc{}
	}
	wait, cancel := context.WithCancelCause(ctx)
	g.waits[wait] = cancel
	return wait, nil
}

func (g *waitGate) leave(wait context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.waits[wait](nil)
	delete(g.waits, wait)
	if len(g.waits) == 0 && g.emptied != nil {
		close(g.emptied)
		g.emptied = nil
	}
}

// close cancels all waits, and returns a channel that is closed when they have left.
func (g *waitGate) close() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reopened = make(chan struct{})
	emptied := make(chan struct{})
	if len(g.waits) == 0 {
		close(emptied)
		return emptied
	}
	for _, cancel := range g.waits {
		cancel(errSuspending)
	}
	g.emptied = emptied
	return emptied
}

// reopen undoes close.
func (g *waitGate) reopen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.reopened)
	g.reopened = nil
}
