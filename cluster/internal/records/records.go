// Package records carries what members announce, their tags and services, from one member to
// another. The core keeps the records and decides whom to tell and whom to ask. This package
// turns its decisions into frames and streams, and does not read the records.
package records

import (
	"slices"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/wire"
)

const (
	// maxDatagramBody is the most bytes of a record or a patch in a datagram.
	maxDatagramBody = 1000
	// StateMost is the most bytes of records in one push/pull.
	StateMost = 256 << 10
)

// Table is what this package reads of a [core.Core].
type Table interface {
	Lookup(core.ID) (core.Rec, bool)
	Body(core.ID) (number uint64, body []byte)
	Patch(core.ID) []byte
}

// Change returns the patch that is sent to everybody when this peer's record changes from before to
// body. It is nil if body fits into a datagram itself, or if the patch does not.
func Change(before, body []byte) []byte {
	if len(body) <= maxDatagramBody {
		return nil
	}
	return wire.Diff(before, body, maxDatagramBody)
}

// Announcement returns the datagram that tells others of the record of id: a small record itself,
// and otherwise its number, with a patch if one fits. Members of v0.3.0 ignore the patch, and ask.
func Announcement(t Table, id core.ID) []byte {
	number, body := t.Body(id)
	if len(body) <= maxDatagramBody {
		return wire.RecordFrame(id, number, body)
	}
	patch := t.Patch(id)
	if patch == nil {
		patch = wire.Diff(nil, body, maxDatagramBody)
	}
	return wire.NumberFrame(core.Number{Peer: id, Number: number}, patch)
}

// Patched returns the record n, which patch builds from the one in t. It reports false if t has
// that record already, or not the base of the patch.
func Patched(t Table, n core.Number, patch []byte) (core.Record, bool) {
	current, base := t.Body(n.Peer)
	if _, known := t.Lookup(n.Peer); !known || n.Number <= current {
		return core.Record{}, false
	}
	body, err := wire.Apply(base, patch)
	if err != nil {
		return core.Record{}, false
	}
	in := core.Record{Peer: n.Peer, Number: n.Number, Body: body}
	if len(patch) <= maxDatagramBody {
		in.Patch = slices.Clone(patch)
	}
	return in, true
}

// AppendState appends to the state of a push/pull the records of those of members that may be
// alive, as far as they fit.
func AppendState(state []byte, t Table, members []core.Rec) []byte {
	size := 0
	for _, r := range members {
		if number, body := t.Body(r.ID); number > 0 && r.State < core.Failed && size+len(body) <= StateMost {
			size += len(body)
			state = wire.AppendFrame(state, wire.RecordFrame(r.ID, number, body))
		}
	}
	return state
}
