package httpserver

import "sync"

// A requestGate counts the requests in progress, so that shutdown can wait for them. Unlike a
// WaitGroup it may be waited for while new requests still arrive. The zero value is open.
type requestGate struct {
	mu      sync.Mutex
	active  int
	closed  bool
	drained chan struct{} // made by closeAndWait, closed when active reaches 0
}

// enter counts a new request and returns true, or returns false if the gate is closed.
func (g *requestGate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.active++
	return true
}

// leave undoes an enter that returned true.
func (g *requestGate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.active--
	if g.closed && g.active == 0 {
		close(g.drained)
	}
}

// closeAndWait makes enter return false and waits until every request has left. It must be
// called only once.
func (g *requestGate) closeAndWait() {
	g.mu.Lock()
	g.closed = true
	g.drained = make(chan struct{})
	if g.active == 0 {
		close(g.drained)
	}
	g.mu.Unlock()
	<-g.drained
}
