package portwatch

import (
	"fmt"
	"net/netip"
	"time"
)

// A server is in a crash loop once its port has closed crashLoopLives times in a row, each time
// within shortLife of opening. It then keeps its warning until the port has been open for shortLife.
// A loop therefore causes about ten gossiped changes, however long it lasts.
const (
	shortLife      = 10 * time.Second
	crashLoopLives = 5
)

// A port is the state of one watched instance.
type port struct {
	addr       netip.AddrPort
	closed     bool
	since      time.Time // when closed last changed; zero if it never has
	shortLives int       // consecutive openings that lasted less than shortLife
	warning    Warning   // zero if there is none
	loggedAt   time.Time
}

// observe records the result of a lookup.
func (p *port) observe(closed bool, now time.Time) {
	if !p.closed && now.Sub(p.since) >= shortLife {
		p.shortLives = 0
	} else if closed && !p.closed {
		p.shortLives++
	}
	if closed != p.closed {
		p.closed = closed
		p.since = now
	}
}

// decide updates the warning after a call of observe with the same now. A warning can begin only at
// the moment when the port closes, so two hosts cannot keep reacting to each other.
func (p *port) decide(now time.Time, hasReplacement func() bool) {
	justClosed := p.closed && p.since.Equal(now)
	if p.warning.Cause == "" {
		if !justClosed || !hasReplacement() {
			return
		}
		p.warning.Since = now
	}
	looping := p.shortLives >= crashLoopLives
	switch {
	case justClosed && looping:
		p.warning.Cause = fmt.Sprintf("port %d keeps closing; the warning ends once it has been open for %v", p.addr.Port(), shortLife)
	case justClosed, p.closed && now.Sub(p.since) >= shortLife:
		p.warning.Cause = fmt.Sprintf("nothing listens on port %d", p.addr.Port())
	case p.closed:
	case !looping || !hasReplacement():
		p.warning = Warning{}
	}
}
