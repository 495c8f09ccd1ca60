package cluster

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cluster/internal/keys"
	"github.com/peerhq/peer/cluster/internal/port"
)

// env holds the state that all components of a Cluster share. It is safe for concurrent use.
type env struct {
	cfg      Config
	logger   hclog.Logger
	logQueue *logQueue
	started  time.Time
	port     *port.Port
	keys     *keys.Keyring
	session  atomic.Pointer[session] // the current identity, address and memberlist
	view     atomic.Pointer[View]
	loads    loadTable     // how busy each service is
	dropped  atomic.Uint64 // counts messages dropped because a queue was full

	closing chan struct{} // closed by Close
	leaving chan struct{} // closed by Leave
	wg      sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	warnings []Warning
	closed   bool
	left     bool
}

// warn sets the warning with this code, and logs it if it is new. An empty text clears it.
func (e *env) warn(code, text, fix string) {
	w := Warning{Code: code, Text: text, Fix: fix}
	e.mu.Lock()
	known := slices.Contains(e.warnings, w)
	e.warnings = slices.DeleteFunc(e.warnings, func(w Warning) bool { return w.Code == code })
	if text != "" {
		e.warnings = append(e.warnings, w)
	}
	e.mu.Unlock()
	if text != "" && !known {
		e.logger.Warn(text, "fix", fix)
	}
}

// spawn runs f on a goroutine that Close waits for. It reports false after Close.
func (e *env) spawn(f func()) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.closed {
		e.wg.Go(f)
	}
	return !e.closed
}

// isLeaving reports whether Leave or Close has been called.
func (e *env) isLeaving() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.left || e.closed
}

// alone reports whether no other member is alive.
func (e *env) alone() bool { return e.othersAlive() == 0 }

// othersAlive counts the other members that are alive.
func (e *env) othersAlive() (n int) {
	for _, m := range e.view.Load().Members {
		if !m.Self && m.State == Alive {
			n++
		}
	}
	return n
}

// isSelf reports whether addr is known to be this peer's own gossip address.
func (e *env) isSelf(addr netip.AddrPort) bool {
	if addr == e.advertised() {
		return true
	}
	bound := e.port.Addr()
	viaWildcard := bound.Addr().IsUnspecified() && addr.Addr().IsLoopback()
	sameHost := addr.Addr() == bound.Addr().Unmap() || viaWildcard
	return sameHost && addr.Port() == bound.Port()
}

// now returns the time since Start, which is the clock of the membership state machine.
func (e *env) now() time.Duration { return time.Since(e.started) }

// advertised returns the gossip address that this peer announces.
func (e *env) advertised() netip.AddrPort { return e.session.Load().addr }

// instance returns this peer's current ID, which changes with each restart or change of address.
func (e *env) instance() Instance { return e.session.Load().instance }
