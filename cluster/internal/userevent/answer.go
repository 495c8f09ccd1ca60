package userevent

import (
	"encoding/binary"
	"fmt"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/wire"
)

const (
	MaxDatagram = 1024                // maximum size of an answer in a datagram, in bytes
	MaxStreamed = wire.MaxRecord + 32 // maximum size of an answer on a stream: 64 KiB and a header
)

// Answer is a direct message from one member to another, such as the answer to a user event.
type Answer struct {
	From core.ID
	To   core.ID // other members ignore the message, so it cannot be replayed to them
	Body []byte
}

// Frame returns the wire encoding of a.
func (a Answer) Frame() []byte {
	frame := binary.BigEndian.AppendUint64([]byte{wire.FrameTold}, uint64(a.From))
	frame = binary.BigEndian.AppendUint64(frame, uint64(a.To))
	return append(frame, a.Body...)
}

// ParseAnswer parses a frame without its first byte. The returned Body aliases b.
func ParseAnswer(b []byte) (Answer, error) {
	if len(b) < 16 || len(b) > 16+MaxStreamed {
		return Answer{}, fmt.Errorf("%w: direct message", core.ErrWire)
	}
	return Answer{From: core.ID(binary.BigEndian.Uint64(b)), To: core.ID(binary.BigEndian.Uint64(b[8:])), Body: b[16:]}, nil
}
