package script

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// TermKey returns the key of the record of the current term; see README.md.
func TermKey(prefix string) string { return prefix + "term" }

// ReplicasKey returns the key in which a primary stores how many replicas it has had; see census.lua.
func ReplicasKey(prefix string) string { return TermKey(prefix) + ":replicas" }

// Servers is the number of Redis servers: the primary and its replicas.
type Servers struct {
	Count   int
	Assumed bool // the user has not stated it, so there may be more
}

// Follow makes r keep to the rules for s.
func (r *Request) Follow(s Servers) {
	r.Servers = s.Count
	r.AssumesServers = s.Assumed
}

// A TermQuery makes the calls of term.lua for one client. See DecodeTerm.
type TermQuery struct {
	Prefix  string
	Servers Servers
	// FirstSeen is Term.Began of the first term that the client has seen, or 0. It reveals that a server which
	// looks new has lost its data.
	FirstSeen int64
}

// Read returns the call that reads the current term.
func (q TermQuery) Read() Call {
	c := q.call("read")
	c.ReadOnly = true
	return c
}

// Probe is like Read, but also takes the next step of a review (see README.md), and makes a write that
// replicas can confirm.
func (q TermQuery) Probe() Call { return q.call("write") }

// Record is like Read, but first records the term id if it is current and has no record. A majority of
// the servers must have confirmed a write of that term.
func (q TermQuery) Record(id string) Call { return q.call(id) }

func (q TermQuery) call(action string) Call {
	key := TermKey(q.Prefix)
	return term.call(&Keys{Lock: key}, []any{key}, q.Servers.Count, q.Servers.Assumed, q.FirstSeen, action)
}

// A Term is the reply to a TermQuery.
type Term struct {
	ID       string        // the primary's replication id
	Began    int64         // time of the record, in Unix ms on Redis's clock; 0 if there is none
	Age      time.Duration // time since Began; the first term counts as older than any time to live
	Replicas int           // replicas that respond
	Reviewed bool          // the term has a record, and neither a review nor a heartbeat is due
	Evicted  int64         // keys that the server has evicted since its start
	Settling bool          // it is the first term, and its wait has not ended
	Evicts   bool          // the server has evicted keys, and is still a nearly full cache
}

// A TermRef names a term in calls. Its fields are ready as arguments, which saves allocations.
type TermRef struct{ key, began any }

// Ref returns the reference to t, a term of the keys with this prefix.
func (t Term) Ref(prefix string) TermRef {
	return TermRef{TermKey(prefix), strconv.FormatInt(t.Began, 10)}
}

// DecodeTerm parses the reply to a TermQuery. The error may be a *NoIDError or an *OutnumberedError.
func DecodeTerm(reply any) (Term, error) {
	s, _ := reply.(string)
	if err := decodeRefusal(s); err != nil {
		return Term{}, err
	}
	var t Term
	var age int64
	if _, err := fmt.Sscan(s, &t.ID, &t.Began, &age, &t.Replicas, &t.Reviewed, &t.Evicted, &t.Settling, &t.Evicts); err != nil {
		return Term{}, unexpectedReply("term.lua", reply)
	}
	const maxAge = 100 * 365 * 24 * time.Hour // keeps a Duration from overflowing
	t.Age = time.Duration(min(max(age, 0), maxAge.Milliseconds())) * time.Millisecond
	return t, nil
}

// A NoIDError is the reply of a server whose replication id a script cannot read.
type NoIDError struct {
	Denied    bool // the user lacks the permission
	Miniredis bool // the server runs inside a test, or inside `peer dev`
}

func (e *NoIDError) Error() string {
	if e.Denied {
		return "its user may not run INFO (+info)"
	}
	return "it does not tell scripts its replication id (INFO replication)"
}

// An OutnumberedError is the reply of a new primary whose predecessor may still grant locks.
type OutnumberedError struct{ Needed, Online int }

func (e *OutnumberedError) Error() string {
	return fmt.Sprintf("it was promoted or has restarted, and has %d of the %d replicas that would show that no other server is the primary",
		e.Online, e.Needed)
}

// decodeRefusal returns a *NoIDError or an *OutnumberedError if that is what reply says, and otherwise nil.
func decodeRefusal(reply string) error {
	switch kind, rest, _ := strings.Cut(reply, " "); kind {
	case "noid":
		return &NoIDError{Denied: rest == "denied", Miniredis: rest == "miniredis"}
	case "outnumbered":
		var e OutnumberedError
		if _, err := fmt.Sscan(rest, &e.Needed, &e.Online); err == nil {
			return &e
		}
	}
	return nil
}

// ErrTermChanged is the reply to Acquire if Request.Trusted has ended. The script has changed nothing.
var ErrTermChanged = errors.New("the term has ended")

// An UnrecordedTermError is the reply to Acquire if the current term has no record. The script has
// made a write, as for TermQuery.Probe.
type UnrecordedTermError struct{ ID string }

func (e *UnrecordedTermError) Error() string { return "no majority has confirmed this primary yet" }

// A YoungTermError is the reply to Acquire if the term is younger than the lock's time to live.
type YoungTermError struct {
	Left    time.Duration
	Evicts  bool // as in Term
	IsFirst bool // it is the first term, so Left is at most three seconds
}

func (e *YoungTermError) Error() string { return fmt.Sprint("the lock is paused for ", e.Left) }

// Evidence returns the Message.Evidence of a grant that a single server makes while t lasts. See evidence.lua.
func (t Term) Evidence() string { return fmt.Sprint(t.ID, " ", t.Evicted, " ", t.Began) }
