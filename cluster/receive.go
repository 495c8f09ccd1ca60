package cluster

import (
	"bytes"
	"slices"
	"sync"

	"github.com/peerhq/peer/cluster/internal/address"
	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/keys"
	"github.com/peerhq/peer/cluster/internal/probe"
	"github.com/peerhq/peer/cluster/internal/records"
	"github.com/peerhq/peer/cluster/internal/wire"
)

// receiver parses the frames and tables from other members into inputs for the core (the membership
// state machine), and answers their requests. A frame is one message, whose first byte is its kind.
// A record is a member's tags and services, and a patch is a binary delta between two of its
// versions; core.Record, however, is an entry of the member table.
type receiver struct {
	*env
	prober *probe.Prober
	loop   *coreLoop
	server *records.Server

	replySlots chan struct{} // semaphore for probe replies in flight

	mu           sync.Mutex
	addrWarnings map[string]string // last warning about an unusable address, by member name
}

// handleUrgent handles failure detection votes, membership updates and records directly, and
// reports whether b was such a frame. It bypasses memberlist for two reasons. memberlist's
// goroutines would dominate the latency when many members fail at once. And memberlist delivers the
// newest datagram first, so a patch would overtake the record that it is based on.
func (rc *receiver) handleUrgent(b []byte) bool {
	if len(b) == 0 {
		return false
	}
	switch b[0] {
	case core.FrameVote, core.FrameGossip, core.FrameMetadataVersion, core.FrameMetadataRequest, wire.FrameRecord:
		if in := rc.readFrame(b); in != nil {
			rc.trySubmit(task{input: in})
		}
		return true
	}
	return false
}

// trySubmit queues t for the core loop. If the queue is full, t is dropped and counted.
func (rc *receiver) trySubmit(t task) {
	select {
	case rc.loop.tasks <- t:
	default:
		rc.dropped.Add(1)
	}
}

// applyPatch gives the core the record that patch builds. If the patch cannot be applied, it
// passes only the record's version number n. It must run on the core loop's goroutine.
func (rc *receiver) applyPatch(k *core.Core, n core.MetadataVersion, patch []byte) {
	var in core.Input = n
	if patched, ok := records.ApplyPatch(k, n, patch); ok {
		if r, err := decodeRecord(patched.Body); err != nil {
			rc.logger.Debug("dropped malformed gossip", "err", err)
		} else {
			patched.Data = r
			in = patched
		}
	}
	rc.loop.apply(k.Step(rc.now(), in))
}

// readFrame parses a frame and returns it as an input for the core. It returns nil if the frame
// is malformed or is handled by another component. It retains b.
func (rc *receiver) readFrame(b []byte) core.Input {
	if len(b) == 0 {
		return nil
	}
	var in core.Input
	var err error
	switch b[0] {
	case core.FrameVote:
		var v core.Vote
		v, err = core.ParseVote(b[1:])
		in = core.VoteReceived{Vote: v}
	case core.FrameGossip:
		var n core.Gossip
		n, err = core.ParseGossip(b[1:])
		n.Records = rc.filterUsable(n.Records)
		in = n
	case core.FrameTable:
		var t core.Table
		t, err = core.ParseTable(b[1:])
		t.Records = rc.filterUsable(t.Records)
		in = t
	case core.FrameMetadataVersion:
		var n core.MetadataVersion
		var patch []byte
		n, patch, err = wire.ParseRecordVersion(b[1:])
		if patch != nil {
			rc.trySubmit(task{fn: func(k *core.Core) { rc.applyPatch(k, n, patch) }})
		} else {
			in = n
		}
	case core.FrameMetadataRequest:
		var w core.MetadataRequest
		w, err = core.ParseMetadataRequest(b[1:])
		if err == nil {
			rc.trySubmit(task{fn: func(k *core.Core) { rc.server.Serve(k, w) }})
		}
	case wire.FrameRecord:
		in, err = parseRecord(b[1:])
	case wire.FrameBeats:
		var beats, loads []core.Beat
		beats, err = wire.ParseBeats(b[1:])
		beats, loads = wire.SplitLoads(beats)
		rc.loads.merge(loads, rc.now())
		in = core.Beats{Beats: beats}
	case keys.FrameCommand, keys.FrameAnswer, keys.FrameProgress:
		err = rc.keys.HandleFrame(b)
	case wire.FrameDirect:
		err = rc.handleDirectMessage(b[1:])
	case wire.FrameProbe, wire.FrameProbeReply:
		err = rc.prober.HandleFrame(b)
	default: // ignore frames of a later version
	}
	if err != nil {
		rc.logger.Debug("dropped malformed gossip", "err", err)
		return nil
	}
	return in
}

// filterUsable removes the entries of recs that have an invalid name, an incompatible wire
// version, or an address that this peer cannot dial.
func (rc *receiver) filterUsable(recs []core.Record) []core.Record {
	own := rc.advertised()
	return slices.DeleteFunc(recs, func(r core.Record) bool {
		if validateName(r.Name) != nil || r.WireMin > wire.MaxVersion || r.WireMax < wire.MinVersion {
			return true
		}
		if err := address.CheckAnnounced(r.Addr, own); err != nil {
			// Do not warn about a failed or left entry. It may stem from the boot of its host, when
			// the peer had only a loopback address.
			if r.State < core.Failed {
				rc.warnUnusableAddr(r.Name, err)
			}
			return true
		}
		return false
	})
}

// warnUnusableAddr logs once that a member announces an unusable address.
func (rc *receiver) warnUnusableAddr(name string, err error) {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	if rc.addrWarnings[name] == err.Error() || len(rc.addrWarnings) > 1000 {
		return
	}
	rc.addrWarnings[name] = err.Error()
	rc.logger.Warn("a member announces an address that cannot be used; ignoring the member", "member", name, "err", err)
}

// localState returns the state that this peer sends in a push/pull: its member table, the
// heartbeats, and as many records of tags and services as fit, its own first.
func (rc *receiver) localState() []byte {
	var b []byte
	rc.loop.exec(func(k *core.Core) {
		recs := k.Table(nil)
		b = wire.AppendFrame(nil, core.AppendRecords(nil, core.FrameTable, k.Self(), recs))
		// The heartbeats precede the records, because the receiver needs them to compute the age
		// of a user event.
		b = wire.AppendFrame(b, wire.AppendBeats([]byte{wire.FrameBeats}, k.AppendBeats(nil, rc.now(), wire.MaxBeats), 0))
		b = records.AppendState(b, k, recs)
	})
	return b
}

// mergeState submits the remote state of a push/pull to the core loop as one task. It copies each
// frame, so that a retained frame does not pin the whole buffer, which may be megabytes.
func (rc *receiver) mergeState(b []byte) {
	var all []core.Input
	for len(b) > 0 {
		frame, rest, err := wire.CutFrame(b)
		if err != nil {
			rc.logger.Debug("dropped malformed gossip", "err", err)
			break
		}
		if in := rc.readFrame(bytes.Clone(frame)); in != nil {
			all = append(all, in)
		}
		b = rest
	}
	if len(all) > 0 {
		rc.loop.submit(task{batch: all})
	}
}
