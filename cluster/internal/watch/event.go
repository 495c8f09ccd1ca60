package watch

import (
	"fmt"
	"time"
)

// Kind is what an [Event] reports.
type Kind int

// The kinds of events.
const (
	// Up: a stream is open. Event.Out is true if this side dialled it.
	Up Kind = iota + 1
	// Heard: the peer is heard again after a second or more of silence. Ordinary
	// heartbeats cause no event; [Link.Heard] has their time.
	Heard
	// Broke: the last stream to or from the peer ended, without a Goodbye. The process
	// may be gone. While another stream is open, the process is there, and something
	// between the two ended one connection, such as a new rule of a firewall.
	Broke
	// Refused: the address refuses connections, or another instance answers there
	// (ErrInstance). The process is gone, or a firewall refuses.
	Refused
	// Failed: a dial or its handshake timed out, was reset repeatedly, or reached a
	// process without a key (ErrStranger) or without a common version (ErrVersion). It
	// says little about the peer.
	Failed
	// Left: the peer leaves the cluster.
	Left
	// Answered: the wanted instance answered a probe.
	Answered
)

// MarshalText is String, for logs in JSON.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// String returns the kind in lower case.
func (k Kind) String() string {
	names := [...]string{"", "up", "heard", "broke", "refused", "failed", "left", "answered"}
	if k < Up || int(k) >= len(names) {
		return fmt.Sprintf("kind %d", int(k))
	}
	return names[k]
}

// Event is one observation of a peer.
//
// Events of one stream arrive in order. Events of two streams of one peer may arrive in
// any order; Links tells which streams are open. Each dial ends in one of Up, Answered,
// Refused and Failed, unless Hang, HangOut, Leave or Close abandoned it.
type Event struct {
	Peer uint64
	Kind Kind
	Out  bool  // Up, Heard, Broke, Left: on a stream that this side dialled
	Err  error // Broke, Refused, Failed: why
}

// Link is the state of the streams to and from one peer.
type Link struct {
	Peer       uint64
	Heard      time.Time     // when the last authenticated byte arrived, on either stream or as a datagram
	Pending    time.Duration // age of the oldest heartbeat without an echo, less a round trip; 0 if there is none
	Out, In    bool          // which streams are open: dialled by this side, accepted by it
	UDP, NoUDP bool          // heartbeats of this side are echoed as datagrams, or on the stream only; at first neither
}
