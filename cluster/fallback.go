package cluster

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/cluster/internal/watch"
)

const (
	// fallbackQueue bounds the messages that wait for one address. Each takes a connection.
	fallbackQueue = 64
	// fallbackBeats is how often the heartbeats and loads that an ack would carry are sent over
	// TCP instead: as often as memberlist pings.
	fallbackBeats = 2 * time.Second
	// askTCPAfter is how long UDP must be blocked before a member asks all others for TCP. Lost
	// packets look the same for a moment.
	askTCPAfter = 3 * time.Second
	// busyFor is how long after this process ran late missing datagrams prove nothing. Hosts that
	// are short of CPU time read them late, and a connection for each message would cost more.
	busyFor = 10 * time.Second
)

// fallback sends over TCP what cannot be sent as a datagram. The heartbeats tell where that is
// so: at single partners, or, if it is so at most of them, everywhere. Then the record of
// this member says so too, because members that are no partners cannot tell.
type fallback struct {
	mu      sync.Mutex
	all     bool
	blocked []netip.AddrPort            // partners
	asking  map[netip.AddrPort]bool     // members whose records ask for TCP
	queues  map[netip.AddrPort][][]byte // an entry exists while a goroutine sends to its address
}

// learn updates the routes from the watch streams, and returns the partners at which UDP is
// blocked, and those of them at which that is new. A busy peer finds no new ones.
func (f *fallback) learn(links []watch.Link, busy bool, find func(peer uint64) (destination, bool)) (blocked, fresh []destination) {
	dialled := 0
	for _, l := range links {
		if l.Out {
			dialled++
		}
		if l.NoUDP {
			if d, ok := find(l.Peer); ok && (!busy || f.needed(d.addr)) {
				blocked = append(blocked, d)
			}
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// New streams need some heartbeats to tell, and the partners change when it matters most.
	f.all = 2*len(blocked) > dialled || f.all && !slices.ContainsFunc(links, func(l watch.Link) bool { return l.UDP })
	was := f.blocked
	f.blocked = nil
	for _, d := range blocked {
		if f.blocked = append(f.blocked, d.addr); !slices.Contains(was, d.addr) {
			fresh = append(fresh, d)
		}
	}
	return blocked, fresh
}

// everywhere reports whether UDP is blocked between this peer and most others.
func (f *fallback) everywhere() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.all
}

// needed reports whether datagrams may not reach addr.
func (f *fallback) needed(addr netip.AddrPort) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.all || f.asking[addr] || slices.Contains(f.blocked, addr)
}

// ask records whether the member at addr asks for TCP.
func (f *fallback) ask(addr netip.AddrPort, tcp bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.asking == nil {
		f.asking = map[netip.AddrPort]bool{}
	}
	if delete(f.asking, addr); tcp {
		f.asking[addr] = true
	}
}

// put queues frame for addr. ok is false if the queue is full. If start is true, the caller must
// call next until that returns nil.
func (f *fallback) put(addr netip.AddrPort, frame []byte) (start, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q, running := f.queues[addr]
	if len(q) >= fallbackQueue {
		return false, false
	}
	if f.queues == nil {
		f.queues = map[netip.AddrPort][][]byte{}
	}
	f.queues[addr] = append(q, frame)
	return !running, true
}

// next returns the next frame for addr, nil if there is none. After a failure those that wait
// are lost, as datagrams to a dead host are.
func (f *fallback) next(addr netip.AddrPort, failed bool) []byte {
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
func (f *fallback) sending() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queues) > 0
}
