package backend

import (
	"errors"
	"slices"
	"time"
)

const (
	// maxOverlapping is how many ordinary batches may be in flight to one server. With a renewal, they use all
	// connections that the pool keeps. A client that waits for replicas leaves some of those to its WAITs.
	maxOverlapping = 7
	// A server is distant once distantAfter small batches in a row have taken distantRoundTrip, unless one was
	// faster within nearMemory: a nearby server is slow under load too. For a nearer one, a shared batch
	// saves more than the wait for it costs.
	distantRoundTrip = 300 * time.Microsecond
	distantAfter     = 3
	nearMemory       = 5 * time.Second
	// A Redis that answers within fastRoundTrip would be idle while the client reads the replies to one large
	// batch and prepares the next, so many calls are split into several batches; see batchSize.
	fastRoundTrip = 10 * time.Millisecond
	// Below fullBatchSize calls, the script, the INFO commands and the system calls of a batch cost more than its calls.
	fullBatchSize = 16
	// serialAfterRefusal is how long batches stay on one connection after another could not be opened.
	serialAfterRefusal = time.Minute
)

// An overlap decides when an ordinary batch may be sent before the earlier ones are answered, on a connection
// of its own. A call that waits for the batch before it takes up to two round trips. There are three guards:
//
//   - Calls with the same key never overlap, so a withdrawal follows its abandoned acquisition, and waiters
//     queue in the order in which they came. The exception is a Command that Overtakes, such as a release.
//   - Nothing but a full batch follows a batch that has taken two round trips, so a slow server gets few connections.
//   - If a further connection is refused or stays silent, its calls are sent again without overlap.
//
// It does no I/O, and Server.mu guards it.
type overlap struct {
	inFlight    []*batch       // the ordinary ones, oldest first
	keys        map[string]int // how many of their calls have each key
	slowBatches int            // small batches in a row that have taken distantRoundTrip
	nearUntil   time.Time
	serialUntil time.Time
}

// admit returns how many of the first calls in queue may be sent now, if up to limit batches may be in flight.
func (o *overlap) admit(queue []*call, now time.Time, roundTrip time.Duration, limit int) int {
	n := len(queue)
	mayOverlap := !now.Before(o.serialUntil)
	isDistant := o.slowBatches >= distantAfter && !now.Before(o.nearUntil)
	isFull := false
	if mayOverlap && roundTrip > 0 && roundTrip < fastRoundTrip {
		size := batchSize(n+o.callsInFlight(), limit, isDistant)
		isFull = n >= max(fullBatchSize, size)
		n = min(n, size)
	}
	if len(o.inFlight) == 0 {
		return n
	}
	isLate := now.Sub(o.inFlight[0].began) >= 2*roundTrip
	isWorthwhile := isFull || isDistant && !isLate
	if !mayOverlap || !isWorthwhile || len(o.inFlight) >= limit {
		return 0
	}
	if i := slices.IndexFunc(queue[:n], func(c *call) bool { return o.keys[c.Key] > 0 && !c.Overtakes }); i >= 0 {
		return i
	}
	return n
}

// batchSize returns the most calls for one batch, while that many are queued or in flight. Two batches keep both the
// client and a nearby server busy, and more are useful only once these fill a script. With a distant server, a caller's
// wait for the rest of its batch matters more, so the calls are spread over all connections.
func batchSize(calls, limit int, isDistant bool) int {
	spread := (calls + limit - 1) / limit
	if isDistant {
		return max(fullBatchSize/2, spread)
	}
	return max(fullBatchSize, min(calls/2, maxMerged), spread)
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

// recordRoundTrip notes how long the reply to bt took. A large batch is slow at any
// distance.
func (o *overlap) recordRoundTrip(bt *batch, took time.Duration) {
	switch {
	case took < distantRoundTrip:
		o.slowBatches = 0
		o.nearUntil = bt.began.Add(nearMemory)
	case len(bt.calls) < fullBatchSize:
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
