package cluster

import (
	"net/netip"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/records"
	"github.com/peerhq/peer/cluster/internal/watch"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// sender encodes the messages of the core (the membership state machine) and sends them to other
// members. A partner is a member with which this peer exchanges heartbeats directly. Heartbeats of
// other members are relayed in acks, the replies to memberlist's UDP pings.
type sender struct {
	*env
	outbox   *outbox
	fallback tcpFallback

	// These fields are used only on the core loop's goroutine.
	core         *core.Core
	nextTCPBeats time.Duration // when heartbeats are next sent over TCP
	udpWorkedAt  time.Duration // last time at which UDP was not blocked everywhere
}

// destinations returns the addresses of the known instances among ids. It must run on the core
// loop's goroutine.
func (sd *sender) destinations(ids []core.ID) []destination {
	if len(ids) == 0 {
		return nil
	}
	out := make([]destination, 0, len(ids))
	for _, id := range ids {
		if rec, ok := sd.core.Lookup(id); ok {
			out = append(out, destinationOf(rec))
		}
	}
	return out
}

// encode returns m as frames that each fit into a datagram. It must run on the core loop's
// goroutine.
func (sd *sender) encode(m core.Message) [][]byte {
	switch m := m.(type) {
	case core.Vote:
		return [][]byte{m.Append(nil)}
	case core.Gossip:
		frame := core.AppendRecords(nil, core.FrameGossip, m.From, m.Records)
		if half := len(m.Records) / 2; len(frame) > maxGossipFrameBytes && half > 0 {
			return append(sd.encode(core.Gossip{From: m.From, Records: m.Records[:half]}), sd.encode(core.Gossip{From: m.From, Records: m.Records[half:]})...)
		}
		return [][]byte{frame}
	case core.MetadataRequest:
		return [][]byte{m.Append(nil)}
	case core.MetadataOf:
		return [][]byte{records.AnnouncementFrame(sd.core, m.Peer)}
	}
	return nil
}

// deliver sends frame as a datagram, and also over TCP if UDP to the member is blocked. Delivery
// is best effort either way.
func (sd *sender) deliver(to destination, frame []byte) {
	useTCP := sd.fallback.useTCP(to.addr)
	// A direct message must not arrive twice; duplicates of other frames are harmless.
	if !useTCP || frame[0] != wire.FrameDirect {
		_ = sd.session.Load().ml.SendBestEffort(to.node(), frame)
	}
	if !useTCP {
		return
	}
	start, ok := sd.fallback.enqueue(to.addr, frame)
	switch {
	case !ok:
		sd.dropped.Add(1)
	case start:
		sd.spawn(func() {
			var err error
			for frame := sd.fallback.dequeue(to.addr, false); frame != nil; frame = sd.fallback.dequeue(to.addr, err != nil) {
				err = sd.session.Load().ml.SendReliable(to.node(), frame)
			}
		})
	}
}

// updateFallback finds the partners that UDP does not reach, and periodically sends them the
// heartbeats in ack over TCP, in place of the acks that they miss. It returns the address of one
// newly blocked partner, if any, and whether this peer should ask all members to send to it over
// TCP. overloaded means that this process was recently short of CPU, so missing datagrams prove
// nothing. It must run on the core loop's goroutine.
func (sd *sender) updateFallback(now time.Duration, links []watch.Link, overloaded bool, ack *wire.Ack) (newAddr netip.AddrPort, requestTCP bool) {
	blocked, newlyBlocked := sd.fallback.update(links, overloaded, func(peer uint64) (destination, bool) {
		rec, ok := sd.core.Lookup(core.ID(peer))
		return destinationOf(rec), ok
	})
	if !sd.fallback.blockedEverywhere() {
		sd.udpWorkedAt = now
	}
	if len(blocked) > 0 && now >= sd.nextTCPBeats {
		sd.nextTCPBeats = now + fallbackBeatInterval
		sd.outbox.send(blocked, append([]byte{wire.FrameBeats}, ack.Append(nil, now)[8:]...)) // without the hash
	}
	if len(newlyBlocked) > 0 {
		newAddr = newlyBlocked[0].addr
	}
	return newAddr, now-sd.udpWorkedAt >= requestTCPAfter
}
