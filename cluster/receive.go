package cluster

import (
	"bytes"
	"slices"
	"time"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/keys"
)

// This file converts between the core and the wire: frames, acks and whole tables.

const (
	broadcastRecord = 1000      // bytes; members fetch a larger record from its owner
	stateRecords    = 256 << 10 // bytes of records in one push/pull
	// ackEvery is how often the heartbeats in acks are refreshed.
	ackEvery = time.Second
)

// address returns the destinations for ids. Only the owner of the core calls it.
func (c *Cluster) address(ids []core.ID) []destination {
	if len(ids) == 0 {
		return nil
	}
	out := make([]destination, 0, len(ids))
	for _, id := range ids {
		if rec, ok := c.core.Lookup(id); ok {
			out = append(out, destination{nodeName(rec.Name, Instance(id)), rec.Addr})
		}
	}
	return out
}

// encode returns m as frames that fit into a datagram each. Only the owner of the core calls it.
func (c *Cluster) encode(m core.Message) [][]byte {
	switch m := m.(type) {
	case core.Vote:
		return [][]byte{m.Append(nil)}
	case core.News:
		frame := core.AppendRecs(nil, core.FrameNews, m.From, m.Recs)
		if half := len(m.Recs) / 2; len(frame) > packedMost && half > 0 {
			return append(c.encode(core.News{From: m.From, Recs: m.Recs[:half]}), c.encode(core.News{From: m.From, Recs: m.Recs[half:]})...)
		}
		return [][]byte{frame}
	case core.Want:
		return [][]byte{m.Append(nil)}
	case core.RecordOf:
		number, body := c.core.Body(m.Peer)
		if len(body) > broadcastRecord {
			return [][]byte{core.Number{Peer: m.Peer, Number: number}.Append(nil)}
		}
		return [][]byte{recordFrame(m.Peer, number, body)}
	}
	return nil
}

// urgent handles votes and news without memberlist, whose goroutines would cost most of
// the time when many members go at once. If the owner's queue is full, the message is
// dropped and counted.
func (c *Cluster) urgent(b []byte) bool {
	if len(b) == 0 || b[0] != core.FrameVote && b[0] != core.FrameNews {
		return false
	}
	if in := c.readFrame(b); in != nil {
		select {
		case c.inputs <- input{in: in}:
		default:
			c.dropped.Add(1)
		}
	}
	return true
}

// readFrame parses a frame and returns it as an input for the core, nil if it is for
// another part or malformed. It keeps b.
func (c *Cluster) readFrame(b []byte) core.Input {
	if len(b) == 0 {
		return nil
	}
	var in core.Input
	var err error
	switch b[0] {
	case core.FrameVote:
		var v core.Vote
		v, err = core.ParseVote(b[1:])
		in = core.VoteIn{Vote: v}
	case core.FrameNews:
		var n core.News
		n, err = core.ParseNews(b[1:])
		n.Recs = c.usable(n.Recs)
		in = n
	case core.FrameTable:
		var t core.Table
		t, err = core.ParseTable(b[1:])
		t.Recs = c.usable(t.Recs)
		in = t
	case core.FrameNumber:
		in, err = core.ParseNumber(b[1:])
	case core.FrameWant:
		var w core.Want
		if w, err = core.ParseWant(b[1:]); err == nil {
			c.answerWant(w)
		}
	case frameRecord:
		in, err = parseRecord(b[1:])
	case frameBeats:
		var beats, loads []core.Beat
		beats, err = parseBeats(b[1:])
		beats, loads = cutLoads(beats)
		c.loads.merge(loads, c.now())
		in = core.Beats{Beats: beats}
	case keys.FrameCommand, keys.FrameAnswer, keys.FrameProgress:
		err = c.keys.Take(b)
	case frameTold:
		err = c.told(b[1:])
	case frameReach, frameReached:
		err = c.takeReach(b)
	default: // from a later version
	}
	if err != nil {
		c.logger.Debug("dropped malformed gossip", "err", err)
		return nil
	}
	return in
}

// usable removes records that no honest peer sends, or whose version or address this peer
// cannot use.
func (c *Cluster) usable(recs []core.Rec) []core.Rec {
	own := c.advertised()
	return slices.DeleteFunc(recs, func(r core.Rec) bool {
		if validateName(r.Name) != nil || r.WireMin > wireMax || r.WireMax < wireMin {
			return true
		}
		if err := address.Refuse(r.Addr, own); err != nil {
			if r.State < core.Failed { // not the instance that a member was before it had an address
				c.warnRefused(r.Name, err)
			}
			return true
		}
		return false
	})
}

// warnRefused logs once that a member announces an unusable address.
func (c *Cluster) warnRefused(name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusals[name] == err.Error() || len(c.refusals) > 1000 {
		return
	}
	c.refusals[name] = err.Error()
	c.logger.Warn("a member announces an address that cannot be used", "member", name, "err", err)
}

// localState returns this peer's half of a push/pull: its table, heartbeats, and the tags
// and services that fit, its own first.
func (c *Cluster) localState() []byte {
	var b []byte
	c.ask(func(k *core.Core) {
		recs := k.Table(nil)
		b = appendFrame(nil, core.AppendRecs(nil, core.FrameTable, k.Self(), recs))
		// The heartbeats come before the records, because they tell how old a call is.
		b = appendFrame(b, appendBeats([]byte{frameBeats}, k.Beats(nil, c.now(), maxBeats), 0))
		size := 0
		for _, r := range recs {
			if number, body := k.Body(r.ID); number > 0 && r.State < core.Failed && size+len(body) <= stateRecords {
				size += len(body)
				b = appendFrame(b, recordFrame(r.ID, number, body))
			}
		}
	})
	return b
}

// mergeState handles the other half of a push/pull as one input. It copies each frame, so
// that a frame which is kept does not keep the megabytes around it.
func (c *Cluster) mergeState(b []byte) {
	var all []core.Input
	for len(b) > 0 {
		frame, rest, err := cutFrame(b)
		if err != nil {
			c.logger.Debug("dropped malformed gossip", "err", err)
			break
		}
		if in := c.readFrame(bytes.Clone(frame)); in != nil {
			all = append(all, in)
		}
		b = rest
	}
	if len(all) > 0 {
		c.submit(input{many: all})
	}
}

// publishAck prepares the payload of the next acks. Only the owner of the core calls it.
func (c *Cluster) publishAck() {
	old, now := c.ack.Load(), c.now()
	if old != nil && old.hash == c.core.Hash() && now-old.at < ackEvery {
		return
	}
	c.ack.Store(&ack{hash: c.core.Hash(), beats: c.core.Digest(nil, now), loads: c.loads.digest(now), at: now})
}

// answerWant sends the requested record over a stream.
func (c *Cluster) answerWant(w core.Want) {
	select {
	case c.answers <- struct{}{}:
	default:
		return // busy; the member asks again
	}
	if !c.spawn(func() {
		defer func() { <-c.answers }()
		var frame []byte
		var to []destination
		c.ask(func(k *core.Core) {
			if number, body := k.Body(w.Owner); number > 0 {
				frame, to = recordFrame(w.Owner, number, body), c.address([]core.ID{w.From})
			}
		})
		for _, d := range to {
			if err := c.session.Load().ml.SendReliable(d.node(), frame); err != nil {
				c.logger.Debug("answer for a record", "member", d.name, "addr", d.addr.String(), "err", err)
			}
		}
	}) {
		<-c.answers
	}
}
