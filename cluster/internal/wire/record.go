package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/peerhq/peer/cluster/internal/core"
)

// RecordFrame returns the frame that carries a record (the JSON of a member's tags and services),
// given the member's instance and the record's version number.
func RecordFrame(i core.ID, number uint64, body []byte) []byte {
	b := binary.BigEndian.AppendUint64([]byte{FrameRecord}, uint64(i))
	b = binary.AppendUvarint(b, number)
	return append(b, body...)
}

// ParseRecord parses a record frame without its first byte. The returned Body aliases b, and its
// JSON is not decoded.
func ParseRecord(b []byte) (core.Metadata, error) {
	bad := fmt.Errorf("%w: record", core.ErrWire)
	if len(b) < 9 {
		return core.Metadata{}, bad
	}
	number, n := binary.Uvarint(b[8:])
	if n <= 0 || number > MaxCount || len(b)-8-n > MaxRecord {
		return core.Metadata{}, bad
	}
	return core.Metadata{Peer: core.ID(binary.BigEndian.Uint64(b)), Version: number, Body: b[8+n:]}, nil
}
