// Package wire defines the formats of the messages inside memberlist's packets, before encryption.
// Package core defines the membership frames, and package keys the frames for key changes. An
// instance is the ID of one run of a member. A record is the JSON of a member's tags and services,
// and its number is its version. A patch is a binary delta between two records. A load says how
// busy a service is.
//
//	node name   NAME#INSTANCE
//	node meta   the lowest and the highest wire version that the member speaks,
//	            a byte each
//	ack payload hash of the table (8 bytes, big endian), heartbeats; where there are
//	            loads, a heartbeat of instance 0 and, in the form of heartbeats, the
//	            loads of services in thousandths
//	messages    one frame each, identified by its first byte
//	push/pull   frames, each preceded by its length (uvarint), the table first
//
//	'R' record    instance, number, JSON
//	'A' number    as in package core; then, preceded by its length, a patch for that record
//	'C' direct    sender's instance, receiver's instance, body
//	'B' beats     instance, counter, age in tenths of a second; repeated; then loads as in an ack
//	'Q' probe     JSON request that tests the network paths between two members
//	'q' reply     JSON reply to a probe
//
// Numbers are uvarints, instances have 8 bytes in big endian. Frames of an unknown kind are
// ignored, and so are bytes after the known fields. This package bounds and validates all input,
// because senders may be unauthenticated.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/peerhq/peer/cluster/internal/core"
)

const (
	// MinVersion and MaxVersion are the wire versions that this release speaks. Members work
	// together if their ranges overlap.
	MinVersion = 2
	MaxVersion = 2

	FrameRecord = 'R' // a member's tags and services
	FrameBeats  = 'B' // heartbeats and loads

	FrameDirect     = 'C' // a direct message to one member
	FrameProbe      = 'Q' // a probe request
	FrameProbeReply = 'q' // a probe reply

	MaxRecord = 64 << 10 // maximum size of a record's JSON, in bytes
	MaxBeats  = 4096     // maximum number of heartbeats in one frame
	MaxCount  = 1 << 40  // bounds heartbeat counters and record numbers
	maxMeta   = 512      // bytes; the limit of memberlist
)

// ErrVersion is the error for a member with which no wire version is shared.
var ErrVersion = errors.New("the two members have no protocol version in common: upgrade the older of the two")

// AppendMeta appends the node meta of this release.
func AppendMeta(b []byte) []byte { return append(b, MinVersion, MaxVersion) }

// ParseMeta returns the highest wire version that both peers speak.
func ParseMeta(b []byte) (version byte, err error) {
	if len(b) < 2 || len(b) > maxMeta || b[0] == 0 || b[0] > b[1] {
		return 0, fmt.Errorf("%w: meta", core.ErrWire)
	}
	if b[0] > MaxVersion || b[1] < MinVersion {
		return 0, ErrVersion
	}
	return min(b[1], MaxVersion), nil
}

// AppendFrame appends a frame to the user state of a push/pull.
func AppendFrame(b, frame []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(frame)))
	return append(b, frame...)
}

// CutFrame splits off the first frame of the user state of a push/pull.
func CutFrame(b []byte) (frame, rest []byte, err error) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) || size == 0 {
		return nil, nil, fmt.Errorf("%w: frame", core.ErrWire)
	}
	return b[n : n+int(size)], b[n+int(size):], nil
}
