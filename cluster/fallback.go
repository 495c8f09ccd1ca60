package cluster

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
)

const (
	// fallbackQueueSize bounds the messages that wait for one address. Each takes a connection.
	fallbackQueueSize = 64
	// fallbackBeatInterval is how often the heartbeats and loads that an ack would carry are sent over
	// TCP instead: as often as memberlist pings.
	fallbackBeatInterval = 2 * time.Second
	// requestTCPAfter is how long UDP must be blocked before a member asks all others for TCP. Lost
	// packets look the same for a moment.
	requestTCPAfter = 3 * time.Second
	// overloadWindow is how long after this process ran late missing datagrams prove nothing. Hosts that
	// are short of CPU time read them late, and a connection for each message would cost more.
	overloadWindow = 10 * time.Second
)

// tcpFallback sends over TCP what cannot be sent as a datagram. The heartbeats tell where that is
// so: at single partners, or, if it is so at most of them, everywhere. Then the record of
// this member says so too, because members that are no partners cannot tell.
type tcpFallback struct {
	mu           sync.Mutex
	allBlocked   bool
	blocked      []netip.AddrPort            // partners
	tcpRequested map[netip.AddrPort]bool     // members whose records ask for TCP
	queues       map[netip.AddrPort][][]byte // an entry exists while a goroutine sends to its address
}

// update updates the routes from the watch streams, and returns the partners at which UDP is
// blocked, and those of them at which that is new. A busy peer finds no new ones.
func (f *tcpFallback) update(links []watch.Link, overloaded bool, find func(peer uint64) (destination, bool)) (blocked, newlyBlocked []destination) {
	dialled := 0
	for _, l := range links {
		if l.Out {
			dialled++
		}
		if l.NoUDP {
			if d, ok := find(l.Peer); ok && (!overloaded || f.needed(d.addr)) {
				blocked = append(blocked, d)
			}
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// New streams need some heartbeats to tell, and the partners change when it matters most.
	f.allBlocked = 2*len(blocked) > dialled || f.allBlocked && !slices.ContainsFunc(links, func(l watch.Link) bool { return l.UDP })
	previous := f.blocked
	f.blocked = nil
	for _, d := range blocked {
		if f.blocked = append(f.blocked, d.addr); !slices.Contains(previous, d.addr) {
			newlyBlocked = append(newlyBlocked, d)
		}
	}
	return blocked, newlyBlocked
}

// blockedEverywhere reports whether UDP is blocked between this peer and most others.
func (f *tcpFallback) blockedEverywhere() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.allBlocked
}

// needed reports whether datagrams may not reach addr.
func (f *tcpFallback) needed(addr netip.AddrPort) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.allBlocked || f.tcpRequested[addr] || slices.Contains(f.blocked, addr)
}

// setTCPRequested records whether the member at addr asks for TCP.
func (f *tcpFallback) setTCPRequested(addr netip.AddrPort, tcp bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tcpRequested == nil {
		f.tcpRequested = map[netip.AddrPort]bool{}
	}
	if delete(f.tcpRequested, addr); tcp {
		f.tcpRequested[addr] = true
	}
}

// enqueue queues frame for addr. ok is false if the queue is full. If start is true, the caller must
// call next until that returns nil.
func (f *tcpFallback) enqueue(addr netip.AddrPort, frame []byte) (start, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q, running := f.queues[addr]
	if len(q) >= fallbackQueueSize {
		return false, false
	}
	if f.queues == nil {
		f.queues = map[netip.AddrPort][][]byte{}
	}
	f.queues[addr] = append(q, frame)
	return !running, true
}

// dequeue returns the next frame for addr, nil if there is none. After a failure those that wait
// are lost, as datagrams to a dead host are.
func (f *tcpFallback) dequeue(addr netip.AddrPort, failed bool) []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	q := f.queues[addr]
	if len(q) == 0 || failed {
		delete(f.queues, addr)
		return nil
	}
	f.queues[addr] = q[1:]
	return q[0]
}

// sending reports whether a message is on its way.
func (f *tcpFallback) sending() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queues) > 0
}
