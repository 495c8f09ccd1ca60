package wire

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
)

// Ack is the payload of the answer to a ping. A load says how busy a service is. It is stored in a
// core.Beat, with the service's ID as Peer and the load in thousandths as Count.
type Ack struct {
	Hash  uint64        // hash of the sender's member table
	Beats []core.Beat   // recent heartbeats of members
	Loads []core.Beat   // loads of services, encoded like heartbeats
	At    time.Duration // when Beats and Loads were read, as time since this peer started; not sent
}

// Append appends the encoding of a to b, with all ages advanced to now.
func (a *Ack) Append(b []byte, now time.Duration) []byte {
	b = AppendBeats(binary.BigEndian.AppendUint64(b, a.Hash), a.Beats, now-a.At)
	if len(a.Loads) > 0 {
		b = AppendBeats(b, append([]core.Beat{{}}, a.Loads...), now-a.At)
	}
	return b
}

// ParseAck parses the payload of an ack.
func ParseAck(b []byte) (a Ack, err error) {
	if len(b) < 8 {
		return a, fmt.Errorf("%w: ack", core.ErrWire)
	}
	a.Hash = binary.BigEndian.Uint64(b)
	a.Beats, err = ParseBeats(b[8:])
	a.Beats, a.Loads = SplitLoads(a.Beats)
	return a, err
}

// SplitLoads splits a parsed list into heartbeats and loads. An entry whose Peer is 0, which is no
// valid ID, separates them.
func SplitLoads(all []core.Beat) (beats, loads []core.Beat) {
	if i := slices.IndexFunc(all, func(b core.Beat) bool { return b.Peer == 0 }); i >= 0 {
		return all[:i], all[i+1:]
	}
	return all, nil
}

// BeatAgeUnit is the resolution of the age of a heartbeat.
const BeatAgeUnit = 100 * time.Millisecond

// AppendBeats appends the encoding of beats to b, adding elapsed to each age.
func AppendBeats(b []byte, beats []core.Beat, elapsed time.Duration) []byte {
	for i, beat := range beats {
		b = binary.BigEndian.AppendUint64(b, uint64(beat.Peer))
		b = binary.AppendUvarint(b, beat.Count)
		age := beat.Age + elapsed
		if i == 0 && beat.Age == 0 {
			age = 0 // the first entry is the sender's own heartbeat, which does not age
		}
		b = binary.AppendUvarint(b, uint64(max(age, 0)/BeatAgeUnit))
	}
	return b
}

// ParseBeats is the inverse of AppendBeats.
func ParseBeats(b []byte) ([]core.Beat, error) {
	var out []core.Beat
	for len(b) > 0 {
		if len(b) < 10 || len(out) == MaxBeats {
			return nil, fmt.Errorf("%w: heartbeats", core.ErrWire)
		}
		beat := core.Beat{Peer: core.ID(binary.BigEndian.Uint64(b))}
		b = b[8:]
		count, n := binary.Uvarint(b)
		if n <= 0 || count > MaxCount {
			return nil, fmt.Errorf("%w: heartbeats", core.ErrWire)
		}
		beat.Count = count
		b = b[n:]
		age, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, fmt.Errorf("%w: heartbeats", core.ErrWire)
		}
		b = b[n:]
		beat.Age = time.Duration(min(age, 1<<32)) * BeatAgeUnit
		out = append(out, beat)
	}
	return out, nil
}
