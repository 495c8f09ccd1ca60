package cluster

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
)

const (
	// fallbackQueueSize bounds the messages queued for one address. Each needs its own
	// connection.
	fallbackQueueSize = 64
	// fallbackBeatInterval is how often the heartbeats and service loads that the ack of a UDP ping
	// would carry are sent over TCP instead. It equals memberlist's probe interval.
	fallbackBeatInterval = 2 * time.Second
	// requestTCPAfter is how long UDP must be blocked before a member asks all others to use TCP.
	// Over a shorter time, packet loss looks the same.
	requestTCPAfter = 3 * time.Second
	// overloadWindow is how long missing datagrams are ignored after this process was paused or
	// starved of CPU. A host that is short of CPU reads datagrams late, and a connection per
	// message would add to its load.
	overloadWindow = 10 * time.Second
)

// tcpFallback tracks the members that UDP does not reach, and queues messages for them to be sent
// over TCP. Heartbeats show whether UDP reaches each partner (a neighbour that this peer watches).
// If it fails for most partners, UDP is assumed to be blocked everywhere. This peer then asks for
// TCP in its record (its gossiped metadata), because members that are not partners cannot detect
// the block.
type tcpFallback struct {
	mu           sync.Mutex
	allBlocked   bool                        // UDP is assumed to be blocked to every member
	blocked      []netip.AddrPort            // partners that UDP does not reach
	tcpRequested map[netip.AddrPort]bool     // members whose records request TCP
	queues       map[netip.AddrPort][][]byte // an entry exists while a goroutine sends to its address
}

// update recomputes the blocked partners from links, the state of the heartbeat connection to each
// partner. It returns all partners that UDP does not reach, and the ones that are newly blocked.
// While this peer is overloaded, it marks no further partner as blocked. find looks up a partner's
// address.
func (f *tcpFallback) update(links []watch.Link, overloaded bool, find func(peer uint64) (destination, bool)) (blocked, newlyBlocked []destination) {
	dialled := 0
	for _, l := range links {
		if l.Out {
			dialled++
		}
		if !l.UDPBlocked {
			continue
		}
		d, ok := find(l.Peer)
		if !ok {
			continue
		}
		if !overloaded || f.useTCP(d.addr) {
			blocked = append(blocked, d)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// Stay in fallback until some link has working UDP: a new stream needs several heartbeats to
	// detect a block, and partners change during failures, when delivery matters most.
	mostBlocked := 2*len(blocked) > dialled
	stillBlocked := f.allBlocked && !slices.ContainsFunc(links, func(l watch.Link) bool { return l.UDPWorks })
	f.allBlocked = mostBlocked || stillBlocked
	previous := f.blocked
	f.blocked = nil
	for _, d := range blocked {
		f.blocked = append(f.blocked, d.addr)
		if !slices.Contains(previous, d.addr) {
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

// useTCP reports whether messages to addr must be sent over TCP.
func (f *tcpFallback) useTCP(addr netip.AddrPort) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.allBlocked || f.tcpRequested[addr] || slices.Contains(f.blocked, addr)
}

// setTCPRequested records whether the member at addr requests TCP.
func (f *tcpFallback) setTCPRequested(addr netip.AddrPort, tcp bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tcpRequested == nil {
		f.tcpRequested = map[netip.AddrPort]bool{}
	}
	delete(f.tcpRequested, addr)
	if tcp {
		f.tcpRequested[addr] = true
	}
}

// enqueue queues frame for addr. ok is false if the queue is full. If start is true, no goroutine
// drains the queue yet, and the caller must call dequeue until it returns nil.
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

// dequeue returns the next frame for addr, or nil if there is none. If the previous send failed,
// it discards the queued frames, just as datagrams to a dead host are lost.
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

// sending reports whether any message is queued or being sent.
func (f *tcpFallback) sending() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queues) > 0
}
