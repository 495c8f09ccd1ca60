package core

import (
	"net/netip"
	"time"
)

// Input is an event that the caller passes to Core.Step.
type Input interface{ input() }

type (
	// Tick drives the timers. It is due every TickEvery while Core.NeedsTick is true, and otherwise
	// at least once per heartbeat. Links is the state of the watch streams, the TCP connections
	// over which members exchange heartbeats.
	Tick struct{ Links []Link }
	// Stall reports that this process was stalled for Gap. The silence of other members during that
	// time proves nothing.
	Stall struct{ Gap time.Duration }
	// StreamUp reports that a watch stream to or from Peer is open. Outbound is true if the local
	// member dialled it, which proves that Peer's address is reachable.
	StreamUp struct {
		Peer     ID
		Outbound bool
	}
	// HeardAgain reports that a heartbeat of Peer arrived after a second of silence.
	HeardAgain struct{ Peer ID }
	// LeaveAnnounced reports that Peer announced on its stream that it is leaving.
	LeaveAnnounced struct{ Peer ID }
	// StreamBroken reports that Peer's stream ended without a closing message.
	StreamBroken struct{ Peer ID }
	// DialDone is the result of a dial to Peer.
	DialDone struct {
		Peer   ID
		Result DialResult
	}
	// SwimStatus reports whether memberlist's SWIM failure detector considers Peer dead.
	SwimStatus struct {
		Peer ID
		Dead bool
	}
	// Ack is the answer of Peer to a ping.
	Ack struct {
		Peer  ID
		Hash  uint64 // hash of Peer's membership table
		Beats []Beat
	}
	// Beats contains the heartbeats that arrived with an exchange of membership tables.
	Beats struct{ Beats []Beat }
	// VoteReceived is another member's vote on whether some member is alive.
	VoteReceived struct{ Vote Vote }
	// Gossip contains gossiped membership records. A record describes the sender or another member.
	Gossip struct {
		From    ID // the sender; 0 marks the records as unreliable, to be confirmed first
		Records []Record
	}
	// Table is the full membership table of From, received in an anti-entropy exchange.
	Table struct {
		From    ID
		Records []Record
	}
	// Metadata is one version of Peer's metadata (tags and services), already validated. Body is
	// the encoded form and Data the decoded one, which Info returns unchanged.
	Metadata struct {
		Peer    ID
		Version uint64
		Body    []byte
		Data    any
		Patch   []byte // delta from the previous version; nil if there is none
	}
	// MetadataVersion announces the newest version number of Peer's metadata.
	MetadataVersion struct {
		Peer    ID
		Version uint64
	}
	// SetMetadata replaces the local member's metadata.
	SetMetadata struct {
		Body  []byte
		Data  any
		Patch []byte // delta from the previous version; nil if there is none
	}
	// Leave makes the local member leave the cluster.
	Leave struct{}
	// Forget removes the members called Name that have failed or left.
	Forget struct{ Name string }
	// Remembered lists the members known from an earlier run, which the Core tries to reconnect to.
	Remembered struct{ Peers []RememberedMember }
)

// Move makes the local member continue under a new ID, at the same address or another.
type Move struct {
	ID   ID
	Addr netip.AddrPort
}

// Link is the state of the watch streams to and from one member.
type Link struct {
	Peer      ID
	LastHeard time.Duration // when Peer's last byte arrived, 0 if none has
	// EchoWait is the age of the oldest heartbeat to Peer that Peer has not acknowledged.
	EchoWait time.Duration
	Outbound bool // the local member dialled one of the streams
}

// DialResult is the result of a dial.
type DialResult uint8

const (
	Answered DialResult = iota // the expected instance answered
	Refused                    // the kernel refused the connection, or another instance answered
	TimedOut                   // no answer; packets may have been lost
)

// Beat is one heartbeat of Peer. Count is Peer's uptime in seconds when it sent the heartbeat, and
// Age is the time since then.
type Beat struct {
	Peer  ID
	Count uint64
	Age   time.Duration
}

// RememberedMember describes a member that is remembered across a restart.
type RememberedMember struct {
	ID     ID
	Name   string
	Addr   netip.AddrPort
	Left   bool          // it had left the cluster gracefully
	Absent time.Duration // how long the local member has run without seeing it
}

func (Move) input() {}

func (Tick) input() {}

func (Stall) input() {}

func (StreamUp) input() {}

func (HeardAgain) input() {}

func (LeaveAnnounced) input() {}

func (StreamBroken) input() {}

func (DialDone) input() {}

func (SwimStatus) input() {}

func (Ack) input() {}

func (Beats) input() {}

func (VoteReceived) input() {}

func (Gossip) input() {}

func (Table) input() {}

func (Metadata) input() {}

func (MetadataVersion) input() {}

func (SetMetadata) input() {}

func (Leave) input() {}

func (Forget) input() {}

func (Remembered) input() {}
