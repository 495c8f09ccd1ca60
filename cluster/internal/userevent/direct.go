package userevent

import (
	"encoding/binary"
	"fmt"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/wire"
)

const (
	MaxDatagramBody = 1024                // maximum size of a message in a datagram, in bytes
	MaxStreamBody   = wire.MaxRecord + 32 // maximum size of a message on a stream: 64 KiB and a header
)

// DirectMessage is a direct message from one member to another, such as the answer to a user event.
type DirectMessage struct {
	From core.ID
	To   core.ID // other members ignore the message, so it cannot be replayed to them
	Body []byte
}

// Frame returns the wire encoding of m.
func (m DirectMessage) Frame() []byte {
	frame := binary.BigEndian.AppendUint64([]byte{wire.FrameDirect}, uint64(m.From))
	frame = binary.BigEndian.AppendUint64(frame, uint64(m.To))
	return append(frame, m.Body...)
}

// ParseDirectMessage parses a frame without its first byte. The returned Body aliases b.
func ParseDirectMessage(b []byte) (DirectMessage, error) {
	if len(b) < 16 || len(b) > 16+MaxStreamBody {
		return DirectMessage{}, fmt.Errorf("%w: direct message", core.ErrWire)
	}
	return DirectMessage{From: core.ID(binary.BigEndian.Uint64(b)), To: core.ID(binary.BigEndian.Uint64(b[8:])), Body: b[16:]}, nil
}
