// Package portwatch notices that an instance on this host has stopped listening, or listens only on
// loopback.
//
// A port is judged once a TCP socket has been seen listening on it, so UDP services are left alone.
// From then on, a bound UDP socket also keeps it open. If a connection or the instance's probes
// succeed although nothing listens at its address, the traffic takes another path, such as DNAT, and
// the port counts as never seen. A failed lookup changes nothing.
//
// The watch connects only to addresses at which the kernel knows no listener.
package portwatch

import (
	"cmp"
	"context"
	"maps"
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
	// slowPollInterval applies while no closed port would matter. Listening on loopback is a mistake
	// in the configuration, which does not go away by itself.
	slowPollInterval = 2 * time.Second
	// logInterval is the shortest time between two log lines about one instance.
	logInterval = time.Minute
)

// A Reaction says what a closed port does to an instance.
type Reaction uint8

const (
	Ignore Reaction = iota
	Avoid           // a warning, provided that another instance could take its traffic when the port closed
	Remove          // the same, and critical in any case if the port stays closed
)

// Instance describes what to watch.
type Instance struct {
	Key        string
	IP         netip.Addr // the zero value stands for Config.HostIP
	Port       uint16
	Local      bool // only this host uses it, so it may listen on loopback
	WhenClosed Reaction
}

// Config connects a Watcher to its agent. Only Poll and Run call the functions.
type Config struct {
	// HostIP returns the address that this host advertises, or the zero value if it is unknown.
	HostIP func() netip.Addr
	// Replacements returns the addresses of the passing instances that could take the traffic of
	// the one with that key. The Watcher ignores those that it knows to be closed. The first poll of
	// an instance does not call it.
	Replacements func(key string) []netip.AddrPort
	// OnChange is called after a result of Finding or HasListened has changed.
	OnChange func()
	// OnReopen is called when the closed port of the instance with that key is open again.
	OnReopen func(key string)
	Logger   hclog.Logger
}

// Finding says why an instance should be avoided. It has the fields of a checks.Status.
type Finding struct {
	Health string // warning or critical; empty if there is no finding
	Cause  string
	Output string
	Since  time.Time
}

// Watcher watches the ports of this host's instances. It is safe for concurrent use.
type Watcher struct {
	cfg  Config
	wake chan struct{}

	mu    sync.Mutex
	ports map[string]*port // by key
}

// New returns a Watcher, which does nothing until Poll or Run is called.
func New(cfg Config) *Watcher {
	return &Watcher{cfg: cfg, wake: make(chan struct{}, 1), ports: map[string]*port{}}
}

// Watch adds an instance, or replaces the one with its key. listened says that an earlier agent has
// seen it listening. An instance that keeps its address also keeps that memory.
func (w *Watcher) Watch(i Instance, listened bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	old := w.ports[i.Key]
	if old != nil && old.Instance == i {
		return
	}
	if old != nil && old.IP == i.IP && old.Port == i.Port {
		listened = old.listened.Load()
	}
	p := &port{Instance: i}
	p.listened.Store(listened)
	p.finding.Store(&Finding{})
	w.ports[i.Key] = p
	w.lookSoon(p)
}

// Forget ends the watch of an instance.
func (w *Watcher) Forget(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.ports, key)
}

// Passed records that all probes of an instance have passed, the earliest of which started at began.
func (w *Watcher) Passed(key string, began time.Time) {
	p := w.find(key)
	if p == nil {
		return
	}
	p.passedAt.Store(&began)
	if !p.listened.Load() || p.finding.Load().Health != "" {
		w.lookSoon(p)
	}
}

// Finding returns the finding about an instance, and whether there is one.
func (w *Watcher) Finding(key string) (Finding, bool) {
	p := w.find(key)
	if p == nil {
		return Finding{}, false
	}
	f := *p.finding.Load()
	return f, f.Health != ""
}

// HasListened reports whether an instance has been seen listening.
func (w *Watcher) HasListened(key string) bool {
	p := w.find(key)
	return p != nil && p.listened.Load()
}

func (w *Watcher) find(key string) *port {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ports[key]
}

func (w *Watcher) all() []*port {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Values(w.ports))
}

func (w *Watcher) lookSoon(p *port) {
	p.urgent.Store(true)
	select {
	case w.wake <- struct{}{}:
	default: // a signal is pending already
	}
}

// Poll looks up all ports once. It must not be called while Run is running.
func (w *Watcher) Poll(host Host) { w.poll(host, w.all()) }

// Run watches until ctx is done. It runs no timer while there is nothing to watch. The findings
// outlast it, so that a stopping agent does not announce a closed port as passing.
func (w *Watcher) Run(ctx context.Context, host Host) {
	var polledAt time.Time
	for {
		var due <-chan time.Time
		if ports := w.all(); len(ports) > 0 {
			due = time.After(intervalFor(ports) - time.Since(polledAt))
		}
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
			w.poll(host, slices.DeleteFunc(w.all(), func(p *port) bool { return !p.urgent.Swap(false) }))
		case <-due:
			polledAt = time.Now()
			w.Poll(host)
		}
	}
}

func intervalFor(ports []*port) time.Duration {
	if slices.ContainsFunc(ports, func(p *port) bool { return p.WhenClosed != Ignore }) {
		return pollInterval
	}
	return slowPollInterval
}

// poll looks up all the ports before it judges any, so that two instances that have stopped together
// do not count as each other's replacement.
func (w *Watcher) poll(host Host, ports []*port) {
	now := time.Now()
	hostIP := w.cfg.HostIP()
	changed := false
	closedAddrs := map[netip.AddrPort]bool{}
	for _, p := range ports {
		listened := p.listened.Load()
		wasClosed := p.state == closed
		if ip := cmp.Or(p.IP, hostIP); ip.IsValid() {
			p.look(host, netip.AddrPortFrom(ip, p.Port), now)
		}
		if wasClosed && p.state == open {
			w.cfg.OnReopen(p.Key)
		}
		if p.state == closed {
			closedAddrs[p.addr] = true
		}
		changed = changed || p.listened.Load() != listened
	}
	for _, p := range ports {
		found := p.judge(now, func() bool {
			return slices.ContainsFunc(w.cfg.Replacements(p.Key), func(addr netip.AddrPort) bool { return !closedAddrs[addr] })
		})
		if w.publish(p, found, now) {
			changed = true
		}
	}
	if changed {
		w.cfg.OnChange()
	}
}

// publish makes found the finding of p, and reports whether that is a change.
func (w *Watcher) publish(p *port, found Finding, now time.Time) bool {
	last := *p.finding.Load()
	found.Since = last.Since
	if found == last {
		return false
	}
	if found.Health != last.Health {
		found.Since = now
	}
	p.finding.Store(&found)
	if found.Health != "" && now.Sub(p.loggedAt) >= logInterval {
		p.loggedAt = now
		w.cfg.Logger.Warn("a service is not listening at its address, so clients avoid it", "service", text.Clip(p.Key), "cause", found.Output)
	}
	return true
}
