package portwatch

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/app/checks"
)

// A server is in a crash loop once its port has closed crashLoopLives times in a row, each time
// within shortLife of opening. It then keeps its warning until the port has been open for shortLife.
// A loop therefore causes about ten gossiped changes, however long it lasts.
const (
	shortLife      = 10 * time.Second
	crashLoopLives = 5
)

const (
	// criticalAfter is how long a port must stay closed before its instance is critical. With the poll
	// that first sees it closed, that leaves a quarter of a second for gossip.
	criticalAfter = 2 * pollInterval
	// reexamineInterval is how soon a new DNAT rule or address of this host is noticed.
	reexamineInterval = 10 * time.Second
)

// A listener is the result of looking up a port.
type listener uint8

const (
	notLookedUp listener = iota
	nowhere
	atAddress
	atLoopback
)

// A state says what callers find at a port.
type state uint8

const (
	unjudged state = iota // it has never listened here, or its traffic takes another path
	foreign               // its address is not this host's
	open
	loopbackOnly
	closed
)

// A port is the state of one watched instance.
type port struct {
	Instance
	listened atomic.Bool               // it has been seen listening
	urgent   atomic.Bool               // it should be looked up before the next poll
	passedAt atomic.Pointer[time.Time] // when the probes began that passed last
	finding  atomic.Pointer[Finding]   // never nil

	// Only a poll uses these fields.
	addr       netip.AddrPort
	listener   listener
	examinedAt time.Time
	state      state
	since      time.Time // when the port last closed or stopped being closed; zero if it never has
	shortLives int       // consecutive openings that lasted less than shortLife
	loggedAt   time.Time
}

// look updates the state of the port, whose callers connect to addr.
func (p *port) look(host Host, addr netip.AddrPort, now time.Time) {
	found, err := p.lookUp(host, addr)
	if err == nil && found != p.listener {
		// A lookup selects one socket of an SO_REUSEPORT group, and can miss if that socket is just closing.
		found, err = p.lookUp(host, addr)
	}
	changed := found != p.listener || addr != p.addr
	mayBeOutdated := p.state != open && p.state != unjudged && now.Sub(p.examinedAt) >= reexamineInterval
	if err == nil && (changed || mayBeOutdated) {
		next := p.examine(host, addr, found)
		if p.listener == notLookedUp {
			p.state = next // it may have been in that state for a long time
		}
		p.addr = addr
		p.listener = found
		p.examinedAt = now
		p.enter(next, now)
	}
	// A server that is shutting down may still respond to a probe that it accepted earlier.
	if began := p.passedAt.Load(); p.state == closed && began != nil && began.After(p.since) {
		p.listened.Store(false)
		p.enter(unjudged, now)
	}
}

// lookUp asks the kernel where the port is open. A server that has dropped TCP but keeps its UDP
// socket is still running.
func (p *port) lookUp(host Host, addr netip.AddrPort) (listener, error) {
	found, err := lookUpTCP(host, addr)
	if found == nowhere && p.listened.Load() && host.Receives(addr) {
		return atAddress, nil
	}
	return found, err
}

func lookUpTCP(host Host, addr netip.AddrPort) (listener, error) {
	if listens, err := host.Listens(addr); listens || err != nil {
		return atAddress, err
	}
	if addr.Addr().IsLoopback() {
		return nowhere, nil
	}
	for _, ip := range []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()} {
		// A kernel without IPv6 fails the second lookup.
		if listens, _ := host.Listens(netip.AddrPortFrom(ip, addr.Port())); listens {
			return atLoopback, nil
		}
	}
	return nowhere, nil
}

// examine returns the state that a lookup stands for. It costs far more than the lookup.
func (p *port) examine(host Host, addr netip.AddrPort, found listener) state {
	if found == nowhere && !p.listened.Load() {
		return unjudged
	}
	if !host.Owns(addr.Addr()) {
		return foreign
	}
	forwarded := found != atAddress && host.Accepts(addr)
	p.listened.Store(!forwarded)
	switch {
	case forwarded:
		return unjudged
	case found == nowhere:
		return closed
	case found == atLoopback && !p.Local:
		return loopbackOnly
	}
	return open
}

func (p *port) enter(next state, now time.Time) {
	closes := next == closed && p.state != closed
	reopens := next != closed && p.state == closed
	if closes && now.Sub(p.since) < shortLife {
		p.shortLives++
	} else if closes {
		p.shortLives = 0
	}
	if closes || reopens {
		p.since = now
	}
	p.state = next
}

// judge returns the finding, without its Since, after a call of look with the same now. A warning
// about a closed port can begin only at the moment when the port closes, so two hosts cannot keep
// reacting to each other.
func (p *port) judge(now time.Time, hasReplacement func() bool) Finding {
	if p.state == loopbackOnly {
		output := fmt.Sprintf("port %d is open only on loopback, so %s refuses connections", p.Port, p.addr)
		return Finding{Health: checks.Warning, Cause: checks.CauseLoopbackOnly, Output: output}
	}
	if p.WhenClosed == Ignore {
		return Finding{}
	}
	last := p.finding.Load()
	looping := p.shortLives >= crashLoopLives && now.Sub(p.since) < shortLife
	found := Finding{Health: checks.Warning, Cause: checks.CausePortClosed}
	switch {
	case p.state == open && looping && last.Cause == checks.CausePortClosed && hasReplacement():
	case p.state != closed:
		return Finding{}
	case looping && last.Health == checks.Warning:
	case p.WhenClosed == Remove && now.Sub(p.since) >= criticalAfter:
		found.Health = checks.Critical
	case last.Health != "":
	case !p.since.Equal(now) || !hasReplacement():
		return Finding{}
	}
	found.Output = fmt.Sprintf("nothing listens on port %d", p.Port)
	if looping && found.Health == checks.Warning {
		found.Output = fmt.Sprintf("port %d keeps closing; the warning ends once it has been open for %v", p.Port, shortLife)
	}
	return found
}
