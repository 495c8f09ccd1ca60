package testredis

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

// proxy is a TCP proxy in front of Redis that can stall, reset, refuse and delay connections. It
// runs one goroutine that accepts, and several for each connection; close waits for all of them.
type proxy struct {
	t         testing.TB
	addr      string // listen address, which stays the same after cut and heal
	namespace string // network namespace of addr; empty means the test's own
	dial      func() (net.Conn, error)
	wg        sync.WaitGroup

	mu       sync.Mutex        // guards all below
	listener net.Listener      // nil while the proxy refuses connections
	conns    map[net.Conn]bool // open client connections
	stalled  bool              // data is held back until heal
	delay    time.Duration     // added in each direction
	changed  chan struct{}     // closed and replaced when a fault is set or healed
	closed   bool
}

func newProxy(t testing.TB, dial func() (net.Conn, error)) *proxy {
	t.Helper()
	p := &proxy{t: t, dial: dial, conns: map[net.Conn]bool{}, changed: make(chan struct{})}
	p.addr = "127.0.0.1:" + testenv.FreePort() // a reserved port, so that heal can listen on it again
	l, err := p.listen()
	if err != nil {
		t.Fatal(err)
	}
	p.serve(l)
	return p
}

func (p *proxy) listen() (net.Listener, error) {
	return testenv.Inside(p.namespace, func() (net.Listener, error) {
		return testenv.OnFreedPort(func() (net.Listener, error) { return net.Listen("tcp", p.addr) })
	})
}

// move makes the proxy listen at addr in a network namespace. It must have no clients yet.
func (p *proxy) move(namespace, addr string) {
	p.cut()
	p.namespace = namespace
	p.addr = addr
	p.heal()
}

func (p *proxy) serve(l net.Listener) {
	p.listener = l
	p.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() { p.handleConn(c) })
		}
	})
}

// handleConn connects one client to the server until one of them closes the connection.
func (p *proxy) handleConn(client net.Conn) {
	server, err := p.dial()
	if err != nil {
		abort(client)
		return
	}
	p.mu.Lock()
	if p.listener == nil { // cut was called during the dial
		p.mu.Unlock()
		abort(client)
		server.Close()
		return
	}
	p.conns[client] = true
	p.mu.Unlock()

	done := make(chan struct{})
	end := sync.OnceFunc(func() {
		close(done)
		client.Close()
		server.Close()
	})
	var wg sync.WaitGroup
	for _, direction := range [][2]net.Conn{{client, server}, {server, client}} {
		wg.Go(func() {
			defer end()
			p.forward(direction[0], direction[1], done)
		})
	}
	wg.Wait()
	p.mu.Lock()
	delete(p.conns, client)
	p.mu.Unlock()
}

// forward copies data in one direction, with the current delay.
func (p *proxy) forward(from, to net.Conn, done <-chan struct{}) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 64)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		defer close(chunks)
		for {
			b := make([]byte, 16<<10)
			n, err := from.Read(b)
			if err != nil {
				return
			}
			p.mu.Lock()
			due := time.Now().Add(p.delay)
			p.mu.Unlock()
			select {
			case chunks <- chunk{b[:n], due}:
			case <-done:
				return
			}
		}
	})
	defer from.Close()
	for c := range chunks {
		if !p.waitToForward(c.due, done) {
			return
		}
		if _, err := to.Write(c.data); err != nil {
			return
		}
	}
}

// waitToForward waits until due, and while the proxy is stalled. It returns false if done is
// closed first.
func (p *proxy) waitToForward(due time.Time, done <-chan struct{}) bool {
	select {
	case <-time.After(time.Until(due)):
	case <-done:
		return false
	}
	for {
		p.mu.Lock()
		stalled := p.stalled
		changed := p.changed
		p.mu.Unlock()
		if !stalled {
			return true
		}
		select {
		case <-changed:
		case <-done:
			return false
		}
	}
}

// change calls f and wakes all calls of waitToForward.
func (p *proxy) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	close(p.changed)
	p.changed = make(chan struct{})
}

func (p *proxy) stall()                   { p.change(func() { p.stalled = true }) }
func (p *proxy) setDelay(d time.Duration) { p.change(func() { p.delay = d / 2 }) }

// reset aborts all client connections.
func (p *proxy) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		abort(c)
	}
}

// cut aborts all client connections, and refuses new ones until heal.
func (p *proxy) cut() {
	p.mu.Lock()
	if p.listener != nil {
		p.listener.Close()
		p.listener = nil
	}
	p.mu.Unlock()
	p.reset()
}

// heal undoes stall, setDelay and cut.
func (p *proxy) heal() {
	p.t.Helper()
	p.change(func() {
		p.stalled = false
		p.delay = 0
		if p.listener != nil || p.closed {
			return
		}
		l, err := p.listen()
		if err != nil {
			p.t.Errorf("listen again in front of redis: %v", err)
			return
		}
		p.serve(l)
	})
}

func (p *proxy) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.cut()
	p.wg.Wait()
}

// abort closes a stream with RST.
func abort(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		t.SetLinger(0)
	}
	c.Close()
}
