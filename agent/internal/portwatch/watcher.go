// Package portwatch notices between two probes that an instance on this host has stopped listening.
//
// An instance is watched once its probes have passed while a socket listened at its address. It has
// a warning while that port is closed, provided that another instance could take its traffic when
// the port closed. If the probes pass although the port is closed, the traffic takes another path,
// such as DNAT, and the watch ends. A failed lookup changes nothing.
//
// The watch sends nothing to the instance and has no effect on its probes.
package portwatch

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/internal/text"
)

const (
	// pollInterval leaves 50 ms for gossip, so that all hosts know within 300 ms. Waking up costs
	// far more than a lookup, so all instances share one timer.
	pollInterval = 250 * time.Millisecond
	// logInterval is the shortest time between two log lines about one instance.
	logInterval = time.Minute
)

// Config connects a Watcher to its agent. Only Run calls the functions.
type Config struct {
	// Addr returns the address of the instance with that key, or the zero value if the instance is
	// gone or must not be watched.
	Addr func(key string) netip.AddrPort
	// Replacements returns the addresses of the passing instances that could take the traffic of
	// the one with that key. The Watcher ignores those that it knows to be closed.
	Replacements func(key string) []netip.AddrPort
	// OnChange is called after a warning has begun, changed or ended.
	OnChange func()
	Logger   hclog.Logger
}

// Warning says why an instance should be avoided.
type Warning struct {
	Cause string
	Since time.Time
}

// Watcher watches the ports of this host's instances. It is safe for concurrent use.
type Watcher struct {
	cfg   Config
	wake  chan struct{}
	ports map[string]*port // by key; only Run uses it

	mu       sync.Mutex
	passes   map[string]time.Time // the calls of Passed that Run has not handled yet
	warnings map[string]Warning
}

// New returns a Watcher, which does nothing until Run is called.
func New(cfg Config) *Watcher {
	return &Watcher{cfg: cfg, wake: make(chan struct{}, 1), ports: map[string]*port{}, warnings: map[string]Warning{}}
}

// Passed records that all probes of an instance have passed, the earliest of which started at began.
func (w *Watcher) Passed(key string, began time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.passes == nil {
		w.passes = map[string]time.Time{}
	}
	w.passes[key] = began
	select {
	case w.wake <- struct{}{}:
	default: // a signal is pending already
	}
}

// Warning returns the warning of an instance, and whether it has one.
func (w *Watcher) Warning(key string) (Warning, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	warning, ok := w.warnings[key]
	return warning, ok
}

// Run watches until ctx is done. It runs no timer while there is nothing to watch. The warnings
// outlast it, so that a stopping agent does not announce a closed port as passing.
func (w *Watcher) Run(ctx context.Context, host Host) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
			for key, began := range w.takePasses() {
				w.handlePass(host, key, began)
			}
		case <-due:
			due = nil
			w.poll(host)
		}
		if due == nil && len(w.ports) > 0 {
			due = time.After(pollInterval)
		}
	}
}

func (w *Watcher) takePasses() map[string]time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	passes := w.passes
	w.passes = nil
	return passes
}

// handlePass starts or ends the watch of an instance whose probes have passed.
func (w *Watcher) handlePass(host Host, key string, began time.Time) {
	addr := w.cfg.Addr(key)
	if !addr.IsValid() {
		return
	}
	p := w.ports[key]
	watched := p != nil && p.addr == addr
	// A server that is shutting down may still respond to a probe that it accepted earlier.
	probedWhileClosed := watched && p.closed && began.After(p.since)
	if watched && !probedWhileClosed {
		return
	}
	listens, err := host.Listens(addr)
	if err != nil {
		w.cfg.Logger.Trace("failed to look up a service's port; relying on its probes", "service", text.Clip(key), "err", err)
	}
	if watched && listens {
		return
	}
	w.forget(key)
	if listens && host.Owns(addr.Addr()) {
		w.ports[key] = &port{addr: addr}
	}
}

// poll looks up all ports before it decides on any, so that two instances that have stopped together
// do not count as each other's replacement.
func (w *Watcher) poll(host Host) {
	now := time.Now()
	closed := map[netip.AddrPort]bool{}
	for key, p := range w.ports {
		listens, err := host.Listens(p.addr)
		justClosed := err == nil && !listens && !p.closed
		movedAway := justClosed && !host.Owns(p.addr.Addr()) // a floating address
		if movedAway || w.cfg.Addr(key) != p.addr {
			w.forget(key)
			continue
		}
		if err == nil {
			p.observe(!listens, now)
		}
		if p.closed {
			closed[p.addr] = true
		}
	}
	for key, p := range w.ports {
		before := p.warning
		p.decide(now, func() bool { return w.hasReplacement(key, closed) })
		if p.warning == before {
			continue
		}
		w.publish(key, p.warning)
		if p.closed && now.Sub(p.loggedAt) >= logInterval {
			p.loggedAt = now
			w.cfg.Logger.Warn("a service has stopped listening, so other instances are preferred", "service", text.Clip(key), "cause", p.warning.Cause)
		}
	}
}

func (w *Watcher) hasReplacement(key string, closed map[netip.AddrPort]bool) bool {
	return slices.ContainsFunc(w.cfg.Replacements(key), func(addr netip.AddrPort) bool { return !closed[addr] })
}

func (w *Watcher) forget(key string) {
	delete(w.ports, key)
	if _, warned := w.Warning(key); warned {
		w.publish(key, Warning{})
	}
}

func (w *Watcher) publish(key string, warning Warning) {
	w.mu.Lock()
	if warning.Cause == "" {
		delete(w.warnings, key)
	} else {
		w.warnings[key] = warning
	}
	w.mu.Unlock()
	w.cfg.OnChange()
}
