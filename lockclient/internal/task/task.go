// Package task counts the goroutines and calls for which a Close must wait.
package task

import (
	"context"
	"sync"
)

// A Group is a sync.WaitGroup that refuses new tasks once it has been waited for.
type Group struct {
	mu      sync.Mutex
	running int
	idle    chan struct{} // set by Wait, and closed when running becomes 0
	stopped bool
}

// Begin adds a task, which lasts until End. It returns false after Wait.
func (g *Group) Begin() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.stopped {
		g.running++
	}
	return !g.stopped
}

// End ends a task.
func (g *Group) End() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	if g.running == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Go runs f as a task on a new goroutine. After Wait it does nothing, and returns false.
func (g *Group) Go(f func()) bool {
	if !g.Begin() {
		return false
	}
	go func() {
		defer g.End()
		f()
	}()
	return true
}

// Wait waits until there is no task, or until ctx is done. Tasks may begin others until then.
// Only one goroutine may call it at a time.
func (g *Group) Wait(ctx context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.running > 0 && ctx.Err() == nil {
		idle := make(chan struct{})
		g.idle = idle
		g.mu.Unlock()
		select {
		case <-idle:
		case <-ctx.Done():
		}
		g.mu.Lock()
	}
	g.stopped = true
}
