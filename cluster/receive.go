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

// receiver turns the frames and tables of other members into inputs of the core, and answers them.
type receiver struct {
	*env
	prober *probe.Prober
	loop   *coreLoop
	server *records.Server

	replySlots chan struct{} // semaphore for replies being sent

	mu           sync.Mutex
	addrWarnings map[string]string // by name, the last warning about an unusable address
}

// handleUrgent handles votes, news and records without memberlist, whose goroutines would cost most of
// the time when many members go at once, and which hands on the newest datagram first: a patch
// would overtake its base.
func (rc *receiver) handleUrgent(b []byte) bool {
	if len(b) == 0 {
		return false
	}
	switch b[0] {
	case core.FrameVote, core.FrameNews, core.FrameNumber, core.FrameWant, wire.FrameRecord:
		if in := rc.readFrame(b); in != nil {
			rc.trySubmit(task{input: in})
		}
		return true
	}
	return false
}

// trySubmit sends in to the owner. If its queue is full, in is dropped and counted.
func (rc *receiver) trySubmit(t task) {
	select {
	case rc.loop.tasks <- t:
	default:
		rc.dropped.Add(1)
	}
}

// applyPatch steps the core with the record that patch builds, or else with its number alone. Only
// the owner of the core calls it.
func (rc *receiver) applyPatch(k *core.Core, n core.Number, patch []byte) {
	var in core.Input = n
	if patched, ok := records.Patched(k, n, patch); ok {
		if r, err := decodeRecord(patched.Body); err != nil {
			rc.logger.Debug("dropped malformed gossip", "err", err)
		} else {
			patched.Data = r
			in = patched
		}
	}
	rc.loop.apply(k.Step(rc.now(), in))
}

// readFrame parses a frame and returns it as an input for the core, nil if it is for
// another part or malformed. It keeps b.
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
		in = core.VoteIn{Vote: v}
	case core.FrameNews:
		var n core.News
		n, err = core.ParseNews(b[1:])
		n.Recs = rc.filterUsable(n.Recs)
		in = n
	case core.FrameTable:
		var t core.Table
		t, err = core.ParseTable(b[1:])
		t.Recs = rc.filterUsable(t.Recs)
		in = t
	case core.FrameNumber:
		var n core.Number
		var patch []byte
		if n, patch, err = wire.ParseNumber(b[1:]); patch != nil {
			rc.trySubmit(task{fn: func(k *core.Core) { rc.applyPatch(k, n, patch) }})
		} else {
			in = n
		}
	case core.FrameWant:
		var w core.Want
		if w, err = core.ParseWant(b[1:]); err == nil {
			rc.trySubmit(task{fn: func(k *core.Core) { rc.server.Serve(k, w) }})
		}
	case wire.FrameRecord:
		in, err = parseRecord(b[1:])
	case wire.FrameBeats:
		var beats, loads []core.Beat
		beats, err = wire.ParseBeats(b[1:])
		beats, loads = wire.CutLoads(beats)
		rc.loads.merge(loads, rc.now())
		in = core.Beats{Beats: beats}
	case keys.FrameCommand, keys.FrameAnswer, keys.FrameProgress:
		err = rc.keys.Take(b)
	case wire.FrameTold:
		err = rc.handleDirectMessage(b[1:])
	case wire.FrameReach, wire.FrameReached:
		err = rc.prober.Take(b)
	default: // from a later version
	}
	if err != nil {
		rc.logger.Debug("dropped malformed gossip", "err", err)
		return nil
	}
	return in
}

// filterUsable removes records that no honest peer sends, or whose version or address this peer
// cannot use.
func (rc *receiver) filterUsable(recs []core.Rec) []core.Rec {
	own := rc.advertised()
	return slices.DeleteFunc(recs, func(r core.Rec) bool {
		if validateName(r.Name) != nil || r.WireMin > wire.MaxVersion || r.WireMax < wire.MinVersion {
			return true
		}
		if err := address.Refuse(r.Addr, own); err != nil {
			if r.State < core.Failed { // not the instance that a member was before it had an address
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
	rc.logger.Warn("a member announces an address that cannot be used", "member", name, "err", err)
}

// localState returns this peer's half of a push/pull: its table, heartbeats, and the tags
// and services that fit, its own first.
func (rc *receiver) localState() []byte {
	var b []byte
	rc.loop.exec(func(k *core.Core) {
		recs := k.Table(nil)
		b = wire.AppendFrame(nil, core.AppendRecs(nil, core.FrameTable, k.Self(), recs))
		// The heartbeats come before the records, because they tell how old a call is.
		b = wire.AppendFrame(b, wire.AppendBeats([]byte{wire.FrameBeats}, k.Beats(nil, rc.now(), wire.MaxBeats), 0))
		b = records.AppendState(b, k, recs)
	})
	return b
}

// mergeState handles the other half of a push/pull as one input. It copies each frame, so
// that a frame which is kept does not keep the megabytes around it.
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
