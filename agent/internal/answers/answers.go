// Package answers implements request and response over events: the sender of an event
// waits for the results of its handlers on other members.
//
// The event is gossiped like any other, with a ticket number that identifies the request. Each
// addressed member records the handlers that are connected at that moment, and sends one
// answer when the last of them has finished, or at once if there is none. It repeats the
// answer until the sender acknowledges it. The sender also acknowledges answers that it no
// longer waits for. If its buffer is full, it drops the answer without an acknowledgement, so
// that the answer is sent again. Nothing is sent while handlers run.
//
// Answers and acknowledgements are direct messages between members. Each is a header (12
// bytes, big endian), followed in an answer by the handlers' output. They go only to members
// that support them (Member.Answers).
package answers

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/peerhq/peer/cluster"
)

// The kinds of messages, in their first byte. Other direct messages between agents are JSON
// objects, so they start with '{'.
const (
	kindAnswer = 'A'
	kindAck    = 'a'
)

type header struct {
	Kind      byte
	Ticket    uint64
	Outcome   outcome
	ExitCode  byte
	Truncated bool
}

// outcome is the result of handling an event on one member.
type outcome byte

const (
	exited     outcome = iota // all handlers have ended, or one has failed; see ExitCode
	noHandler                 // no handler was connected
	abandoned                 // a handler has disconnected or skipped the event
	overloaded                // maxPending events were already waiting on that member
)

type message struct {
	header
	from   cluster.Instance
	output []byte
}

func (m message) encode() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, m.header) // it has a fixed size
	return append(b, m.output...)
}

// Exchange sends events and collects their answers, and answers the events of other
// members. It is safe for concurrent use. It runs one goroutine for each event that
// this member has yet to answer.
type Exchange struct {
	cluster *cluster.Cluster
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu         sync.Mutex
	lastTicket uint64                   // the last ticket number issued
	queries    map[uint64]*query        // by ticket
	handlers   map[string]*handler      // by id
	pending    map[string]*pendingEvent // by the event's id
}

// New returns an Exchange for c, whose Config.Answers must be set. The caller must pass the
// events of c to HandleEvent, and its direct messages to HandleMessage.
func New(c *cluster.Cluster) *Exchange {
	x := &Exchange{cluster: c, queries: map[uint64]*query{}, handlers: map[string]*handler{}, pending: map[string]*pendingEvent{}}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	return x
}

// Close ends all waits and goroutines. Close the cluster first.
func (x *Exchange) Close() {
	x.cancel()
	x.wg.Wait()
}

// HandleMessage handles a direct message from another member, and reports whether the message
// belongs to this package. It does not block.
func (x *Exchange) HandleMessage(from cluster.Instance, body []byte) bool {
	m := message{from: from}
	n, err := binary.Decode(body, binary.BigEndian, &m.header)
	switch {
	case err != nil:
		return false
	case m.Kind == kindAnswer:
		m.output = body[n:]
		x.collect(m)
	case m.Kind == kindAck:
		x.handleAck(m)
	default:
		return false
	}
	return true
}

// send sends m to a member, without a guarantee of delivery. It uses UDP, or TCP if stream is
// true or m is too large for a datagram.
func (x *Exchange) send(to cluster.Instance, m message, stream bool) {
	switch member := findMember(x.cluster.View(), to); {
	case !member.Answers:
	case member.Self:
		x.HandleMessage(to, m.encode())
	case stream || x.cluster.Tell(member, m.encode()) != nil:
		_ = x.cluster.Stream(member, m.encode())
	}
}

// findMember returns the member with the given instance id, or the zero Member.
func findMember(v *cluster.View, instance cluster.Instance) cluster.Member {
	for i := range v.Members {
		if v.Members[i].Instance == instance {
			return v.Members[i]
		}
	}
	return cluster.Member{}
}
