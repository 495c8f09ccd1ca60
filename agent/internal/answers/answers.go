// Package answers has the rules of events whose sender waits for the handlers.
//
// The event travels as any other, with a ticket. Each addressed member notes the handlers
// that are connected at that moment, and sends one answer when the last of them has ended:
// at once if there is none. It repeats the answer until the sender acknowledges it. The
// sender acknowledges also answers for which nobody waits any more, and leaves those
// unacknowledged for which it has no room. Nothing is sent while handlers run.
//
// The messages, in the body of cluster.Tell or cluster.Stream, are a header (12 bytes, big
// endian) and, in an answer, the output. They go only to members with Member.Answers.
package answers

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/peerhq/peer/cluster"
)

// The kinds of messages. Other messages between agents are JSON objects.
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

// outcome is what has become of an event on one member.
type outcome byte

const (
	exited     outcome = iota // all handlers have ended, or one has failed; see ExitCode
	noHandler                 // none was connected
	abandoned                 // one has disconnected or skipped the event
	overloaded                // maxPending events wait there already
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

// Exchange sends events and collects their answers, and answers those of others. It is safe
// for concurrent use. It has one goroutine for each event that this member has yet to answer.
type Exchange struct {
	cluster *cluster.Cluster
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu         sync.Mutex
	lastTicket uint64                   // the last one
	queries    map[uint64]*query        // by ticket
	handlers   map[string]*handler      // by id
	pending    map[string]*pendingEvent // by the event's id
}

// New returns an Exchange for c, whose Config.Answers must be set. The caller passes it the
// events and messages of c.
func New(c *cluster.Cluster) *Exchange {
	x := &Exchange{cluster: c, queries: map[uint64]*query{}, handlers: map[string]*handler{}, pending: map[string]*pendingEvent{}}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	return x
}

// Close ends all waits and goroutines. The cluster must be closed before.
func (x *Exchange) Close() {
	x.cancel()
	x.wg.Wait()
}

// Told takes a message of another member, and reports whether it is one of this package. It
// does not block.
func (x *Exchange) Told(from cluster.Instance, body []byte) bool {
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

// send sends m, as a datagram if it fits and stream is false. It may be lost.
func (x *Exchange) send(to cluster.Instance, m message, stream bool) {
	switch member := findMember(x.cluster.View(), to); {
	case !member.Answers:
	case member.Self:
		x.Told(to, m.encode())
	case stream || x.cluster.Tell(member, m.encode()) != nil:
		_ = x.cluster.Stream(member, m.encode())
	}
}

// findMember returns the member of that instance, or the zero Member.
func findMember(v *cluster.View, instance cluster.Instance) cluster.Member {
	for i := range v.Members {
		if v.Members[i].Instance == instance {
			return v.Members[i]
		}
	}
	return cluster.Member{}
}
