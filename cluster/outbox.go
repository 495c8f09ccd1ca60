package cluster

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/memberlist"

	"github.com/peerhq/peer/cluster/internal/core"
)

const (
	maxOutboxMessages   = 16_384 // bounds the queue of an outbox
	maxGossipFrameBytes = 1200   // bounds the membership updates packed into one datagram
)

// destination is one instance of a peer, as memberlist addresses it.
type destination struct {
	name string // NAME#INSTANCE
	addr netip.AddrPort
}

func destinationOf(rec core.Record) destination {
	return destination{nodeName(rec.Name, Instance(rec.ID)), rec.Addr}
}

func (d destination) node() *memberlist.Node {
	return &memberlist.Node{Name: d.name, Addr: d.addr.Addr().AsSlice(), Port: d.addr.Port()}
}

// message is a frame to send to each of several members.
type message struct {
	to    []destination
	frame []byte
}

// outbox queues outgoing messages so that the membership loop never blocks on the network. One
// goroutine sends them. If the network is too slow, the oldest messages are dropped and counted.
// Queued membership updates for the same member are packed into one datagram, so a busy host sends
// fewer packets.
type outbox struct {
	mu      sync.Mutex
	cond    *sync.Cond
	queue   []message
	sending bool // run is sending a batch that it took from the queue
	closed  bool

	dropped atomic.Uint64
}

func newOutbox() *outbox {
	o := &outbox{}
	o.cond = sync.NewCond(&o.mu)
	return o
}

// send queues frame for each of to.
func (o *outbox) send(to []destination, frame []byte) {
	if len(to) == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return
	}
	if len(o.queue) >= maxOutboxMessages {
		o.dropped.Add(uint64(len(o.queue[0].to)))
		o.queue = o.queue[1:]
	}
	o.queue = append(o.queue, message{to, frame})
	o.cond.Broadcast()
}

// run sends queued messages until close.
func (o *outbox) run(send func(destination, []byte)) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for {
		for len(o.queue) == 0 && !o.closed {
			o.sending = false
			o.cond.Broadcast()
			o.cond.Wait()
		}
		if o.closed {
			return
		}
		batch := o.queue
		o.queue = nil
		o.sending = true
		o.mu.Unlock()
		for _, d := range pack(batch) {
			send(d.to, d.frame)
		}
		o.mu.Lock()
	}
}

type datagram struct {
	to    destination
	frame []byte
}

// pack returns the datagrams for batch, merging the frames of membership updates that have the same
// destination.
func pack(batch []message) (out []datagram) {
	lastGossip := map[destination]int{} // index in out of the last datagram of updates per destination
	for _, m := range batch {
		for _, d := range m.to {
			if m.frame[0] == core.FrameGossip {
				if i, ok := lastGossip[d]; ok {
					if joined, ok := core.ConcatGossip(out[i].frame, m.frame, maxGossipFrameBytes); ok {
						out[i].frame = joined
						continue
					}
				}
				lastGossip[d] = len(out)
			}
			out = append(out, datagram{d, m.frame})
		}
	}
	return out
}

// flush waits until all queued messages are sent, or the outbox is closed.
func (o *outbox) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for !o.closed && !o.drained() {
		o.cond.Wait()
	}
}

// drained reports whether no message is queued or being sent. The caller holds o.mu.
func (o *outbox) drained() bool { return len(o.queue) == 0 && !o.sending }

func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.cond.Broadcast()
}

// broadcast is one frame in memberlist's gossip queue. It replaces an earlier broadcast with the
// same key.
type broadcast struct {
	key   string
	frame []byte
}

func (b broadcast) Name() string { return b.key }

func (b broadcast) Message() []byte { return b.frame }

func (b broadcast) Finished() {}

func (b broadcast) Invalidates(o memberlist.Broadcast) bool {
	n, ok := o.(memberlist.NamedBroadcast)
	return ok && n.Name() == b.key
}
