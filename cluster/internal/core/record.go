package core

import (
	"net/netip"
	"time"
)

// ID identifies one start of a peer, an instance. Later starts compare greater.
type ID uint64

// State is what a record says of an instance. A greater state is worse, and wins within
// an epoch.
type State uint8

const (
	Alive     State = iota + 1 // heard from in time
	Suspect                    // out of rotation, may come back
	Failed                     // gone without having left
	Left                       // it said that it leaves
	Forgotten                  // dropped by an operator, or because it failed long ago
	Replaced                   // a later start took its place, for good
)

// Cause is why an instance is not simply alive. Within one state the greater cause wins.
// Those from Stalled on only the instance itself can know.
type Cause uint8

const (
	NoCause     Cause = iota
	Overdue           // its partners do not hear it
	Unreachable       // failed: SWIM's verdict; suspect: nobody can dial its address
	Crashed           // failed: its address refuses, or another instance answers there
	Stalled           // its process did not run for a while
	Lossy             // most of its links lose packets
	Mute              // it hears others, and they do not hear it
	Deaf              // it hears nobody
)

// Evidence is what a partner says of a member. Values from Silent on accuse it.
type Evidence uint8

const (
	Nothing Evidence = iota
	Hears            // it heard the member within silentAfter
	Silent           // it did not
	NoRoute          // it hears the member but cannot dial its address
	Refuses          // the member's address refuses, or another instance answers there
)

func (e Evidence) accuses() bool { return e >= Silent }

// Rec is the record of an instance, which members exchange.
type Rec struct {
	ID      ID
	Prev    ID // the instance that this one replaces, 0 if none
	Name    string
	Addr    netip.AddrPort // its gossip address
	Epoch   uint64         // raised only by the instance itself
	State   State
	Cause   Cause
	Level   uint8         // how many of its outages counted for damping
	Number  uint64        // of its newest record of tags and services
	Age     time.Duration // how long it has been in State
	Version string        // of its binary
	WireMin uint8         // the oldest and the newest wire version that it speaks
	WireMax uint8
	Ext     []byte // a byte of flags, then fields of later versions; all versions forward them
}

// The bits of the first byte of Rec.Ext.
const (
	flagEphemeral = 1 << iota
	flagAnswers
)

// Answers reports whether the instance has said that it answers calls.
func (r *Rec) Answers() bool { return len(r.Ext) > 0 && r.Ext[0]&flagAnswers != 0 }

// Ephemeral reports whether the instance has said that its name will not return.
func (r *Rec) Ephemeral() bool { return len(r.Ext) > 0 && r.Ext[0]&flagEphemeral != 0 }

// supersedes reports whether r wins over o.
func (r *Rec) supersedes(o *Rec) bool {
	if r.Epoch != o.Epoch {
		return r.Epoch > o.Epoch
	}
	if r.State != o.State {
		return r.State > o.State
	}
	return r.Cause > o.Cause
}

// gone reports whether an instance in state s is out of the ring.
func (s State) gone() bool { return s >= Failed }

func (s State) onRing() bool { return s == Alive || s == Suspect }

// missing reports whether an instance in state s may be lost, see Core.lost.
func (s State) missing() bool { return s == Suspect || s == Failed || s == Forgotten }

// selfReported reports whether only the instance itself can have said so.
func (r *Rec) selfReported() bool { return r.State == Suspect && r.Cause >= Stalled }

// overdue reports whether r says that the partners of its instance miss it.
func (r *Rec) overdue() bool { return r.State == Suspect && r.Cause == Overdue }
