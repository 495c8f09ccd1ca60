package backend

import (
	"errors"
	"slices"
	"time"
)

const (
	// maxOverlapping is how many ordinary batches may be in flight to one server.
	maxOverlapping = 4
	// A server is distant once distantAfter small batches in a row have taken distantRoundTrip. For a
	// nearer one, a shared batch saves more than the wait for it costs.
	distantRoundTrip = 300 * time.Microsecond
	distantAfter     = 3
	// A Redis that answers within fastRoundTrip would be idle while the client reads the replies to
	// one large batch and prepares the next. So its calls are split into fullBatches batches, of at least
	// fullBatchSize calls each. With 64 callers, more batches cost more in INFO and system calls than they save.
	fastRoundTrip = 10 * time.Millisecond
	fullBatches   = 3
	fullBatchSize = 16
	// serialAfterRefusal is how long batches stay on one connection after another could not be opened.
	serialAfterRefusal = time.Minute
)

// An overlap decides when an ordinary batch may be sent before the earlier ones are answered, on a connection
// of its own. A call that waits for the batch before it takes up to two round trips. There are three guards:
//
//   - Calls with the same key never overlap, so a withdrawal follows its abandoned acquisition, and waiters
//     queue in the order in which they came.
//   - Nothing but a full batch follows a batch that has taken two round trips, so a slow server gets few connections.
//   - If a further connection is refused, its calls are sent again without overlap.
//
// It does no I/O, and Server.mu guards it.
type overlap struct {
	inFlight    []*batch       // the ordinary ones, oldest first
	keys        map[string]int // how many of their calls have each key
	slowBatches int            // small batches in a row that have taken distantRoundTrip
	serialUntil time.Time
}

// admit returns how many of the first calls in queue may be sent now.
func (o *overlap) admit(queue []*call, now time.Time, roundTrip time.Duration) int {
	n := len(queue)
	mayOverlap := !now.Before(o.serialUntil)
	isFull := mayOverlap && n >= fullBatchSize && roundTrip > 0 && roundTrip < fastRoundTrip
	if isFull {
		n = min(n, max(fullBatchSize, (n+o.callsInFlight())/fullBatches))
	}
	if len(o.inFlight) == 0 {
		return n
	}
	isDistant := o.slowBatches >= distantAfter
	isLate := now.Sub(o.inFlight[0].began) >= 2*roundTrip
	isWorthwhile := isFull || isDistant && !isLate
	if !mayOverlap || !isWorthwhile || len(o.inFlight) >= maxOverlapping {
		return 0
	}
	if i := slices.IndexFunc(queue[:n], func(c *call) bool { return o.keys[c.Key] > 0 }); i >= 0 {
		return i
	}
	return n
}

func (o *overlap) callsInFlight() (n int) {
	for _, bt := range o.inFlight {
		n += len(bt.calls)
	}
	return n
}

// begin records that bt is in flight.
func (o *overlap) begin(bt *batch) {
	if o.keys == nil {
		o.keys = map[string]int{}
	}
	for _, c := range bt.calls {
		o.keys[c.Key]++
	}
	o.inFlight = append(o.inFlight, bt)
	if len(o.inFlight) == 1 {
		return
	}
	for _, other := range o.inFlight { // any of them may be the one that finds the pool empty
		other.overlaps = true
	}
}

// end undoes begin.
func (o *overlap) end(bt *batch) {
	for _, c := range bt.calls {
		o.keys[c.Key]--
		if o.keys[c.Key] == 0 {
			delete(o.keys, c.Key)
		}
	}
	o.inFlight = slices.DeleteFunc(o.inFlight, func(other *batch) bool { return other == bt })
}

// recordRoundTrip notes how long the reply to a batch of that many calls took. A large batch is slow at any
// distance.
func (o *overlap) recordRoundTrip(calls int, took time.Duration) {
	switch {
	case took < distantRoundTrip:
		o.slowBatches = 0
	case calls < fullBatchSize:
		o.slowBatches++
	}
}

// lacksConnection reports whether err may only mean that bt got no further connection, as at maxclients or
// after a change of the password. The connection that the client has may still work.
func (bt *batch) lacksConnection(err error) bool {
	if err == nil || !bt.overlaps {
		return false
	}
	e, ok := errors.AsType[*Error](err)
	if !ok || !e.notExecuted {
		return false
	}
	return !e.replied || e.Cause == CauseClients || e.Cause == CausePassword
}
