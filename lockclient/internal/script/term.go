package script

import (
	"fmt"
	"time"
)

// TermKey returns the key of the record of the current term; see README.md.
func TermKey(prefix string) string { return prefix + "term" }

// ReadTerm returns the call that reads the current term. See DecodeTerm.
func ReadTerm(prefix string, servers int) Call {
	c := termCall(prefix, servers, "read")
	c.ReadOnly = true
	return c
}

// ProbeTerm is like ReadTerm, but also takes the next step of a review (see README.md), and makes a
// write that replicas can confirm.
func ProbeTerm(prefix string, servers int) Call { return termCall(prefix, servers, "write") }

// RecordTerm is like ReadTerm, but first records the term id if it is current and has no record. A
// majority of the servers must have confirmed a write of that term.
func RecordTerm(prefix string, servers int, id string) Call { return termCall(prefix, servers, id) }

func termCall(prefix string, servers int, action string) Call {
	key := TermKey(prefix)
	return term.call(&Keys{Lock: key}, []any{key}, servers, action)
}

// A Term is the reply to ReadTerm.
type Term struct {
	ID       string        // the primary's replication id
	Began    int64         // time of the record, in Unix ms on Redis's clock; 0 if there is none
	Age      time.Duration // time since Began
	Replicas int           // replicas that respond
	Reviewed bool          // the term has a record, and neither a review nor a heartbeat is due
}

// DecodeTerm parses the reply to ReadTerm. The error may be a *NoIDError.
func DecodeTerm(reply any) (Term, error) {
	s, _ := reply.(string)
	if err := decodeNoID(s); err != nil {
		return Term{}, err
	}
	var t Term
	var age int64
	if _, err := fmt.Sscan(s, &t.ID, &t.Began, &age, &t.Replicas, &t.Reviewed); err != nil {
		return Term{}, unexpectedReply("term.lua", reply)
	}
	const maxAge = 100 * 365 * 24 * time.Hour // keeps a Duration from overflowing
	t.Age = time.Duration(min(max(age, 0), maxAge.Milliseconds())) * time.Millisecond
	return t, nil
}

// A NoIDError is the reply of a server whose replication id a script cannot read.
type NoIDError struct {
	Denied bool // the user lacks the permission
}

func (e *NoIDError) Error() string {
	if e.Denied {
		return "its user may not run INFO (+info)"
	}
	return "it does not tell scripts its replication id (INFO replication)"
}

// decodeNoID returns a *NoIDError if that is what reply says, and otherwise nil.
func decodeNoID(reply string) error {
	if reply != "noid denied" && reply != "noid missing" {
		return nil
	}
	return &NoIDError{Denied: reply == "noid denied"}
}

// An UnrecordedTermError is the reply to Acquire if the current term has no record. The script has
// made a write, as for ProbeTerm.
type UnrecordedTermError struct{ ID string }

func (e *UnrecordedTermError) Error() string { return "no majority has confirmed this primary yet" }

// A YoungTermError is the reply to Acquire if the term is younger than the lock's time to live.
type YoungTermError struct{ Left time.Duration }

func (e *YoungTermError) Error() string { return fmt.Sprint("the lock is paused for ", e.Left) }
