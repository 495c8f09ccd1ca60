package cluster

import (
	"net/netip"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/records"
	"github.com/peerhq/peer/cluster/internal/watch"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// sender brings the messages of the core to other members.
type sender struct {
	*env
	outbox   *outbox
	fallback tcpFallback

	// Used only by the owner of the core.
	core         *core.Core
	nextTCPBeats time.Duration // when heartbeats are next sent over TCP
	lastUDPOK    time.Duration // when UDP was last not blocked
}

// destinations returns the destinations for ids. Only the owner of the core calls it.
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

// encode returns m as frames that fit into a datagram each. Only the owner of the core calls it.
func (sd *sender) encode(m core.Message) [][]byte {
	switch m := m.(type) {
	case core.Vote:
		return [][]byte{m.Append(nil)}
	case core.News:
		frame := core.AppendRecs(nil, core.FrameNews, m.From, m.Recs)
		if half := len(m.Recs) / 2; len(frame) > maxNewsBytes && half > 0 {
			return append(sd.encode(core.News{From: m.From, Recs: m.Recs[:half]}), sd.encode(core.News{From: m.From, Recs: m.Recs[half:]})...)
		}
		return [][]byte{frame}
	case core.Want:
		return [][]byte{m.Append(nil)}
	case core.RecordOf:
		return [][]byte{records.Announcement(sd.core, m.Peer)}
	}
	return nil
}

// deliver sends frame as a datagram, and over TCP where that may not arrive. Either may be lost.
func (sd *sender) deliver(to destination, frame []byte) {
	useTCP := sd.fallback.needed(to.addr)
	if !useTCP || frame[0] != wire.FrameTold { // the others do no harm if they arrive twice
		_ = sd.session.Load().ml.SendBestEffort(to.node(), frame)
	}
	if !useTCP {
		return
	}
	switch start, ok := sd.fallback.enqueue(to.addr, frame); {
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

// updateFallback finds the partners at which UDP is blocked, and sends them what its pings would bring:
// the heartbeats in ack. It returns one at which that is new, if any, and whether others are to be
// asked for TCP. Only the owner of the core calls it.
func (sd *sender) updateFallback(now time.Duration, links []watch.Link, overloaded bool, ack *wire.Ack) (newAddr netip.AddrPort, requestTCP bool) {
	blocked, newlyBlocked := sd.fallback.update(links, overloaded, func(peer uint64) (destination, bool) {
		rec, ok := sd.core.Lookup(core.ID(peer))
		return destinationOf(rec), ok
	})
	if !sd.fallback.blockedEverywhere() {
		sd.lastUDPOK = now
	}
	if len(blocked) > 0 && now >= sd.nextTCPBeats {
		sd.nextTCPBeats = now + fallbackBeatInterval
		sd.outbox.send(blocked, append([]byte{wire.FrameBeats}, ack.Append(nil, now)[8:]...)) // without the hash
	}
	if len(newlyBlocked) > 0 {
		newAddr = newlyBlocked[0].addr
	}
	return newAddr, now-sd.lastUDPOK >= requestTCPAfter
}
