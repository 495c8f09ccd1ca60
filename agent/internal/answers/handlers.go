package answers

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
)

const (
	// maxPending is how many events this member may have yet to answer. At 64 KiB of output
	// each, that is at most 16 MiB.
	maxPending = 256
	// An unacknowledged answer is sent again after firstRetry. The delay doubles with each
	// attempt, so maxAttempts take about a minute.
	firstRetry  = 200 * time.Millisecond
	maxAttempts = 8
)

// handler is one connection of a program that handles the events called name.
type handler struct{ name string }

// pendingEvent is an event that this member has yet to answer. Exchange.mu guards it until done is
// closed; then answer no longer changes.
type pendingEvent struct {
	sender  cluster.Instance
	running map[string]bool // ids of the handlers that have not ended
	answer  message
	done    chan struct{} // closed when running is empty
	acked   chan struct{} // capacity 1
}

// Handle registers the handler id for the events called name, until remove is called.
// The answers to these events wait for its result.
func (x *Exchange) Handle(name, id string) (remove func()) {
	h := &handler{name}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.handlers[id] = h
	return func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.handlers[id] != h {
			return // a newer connection has registered the same id
		}
		delete(x.handlers, id)
		for _, p := range x.pending {
			p.addResult(api.AnswerRequest{Handler: id})
		}
	}
}

// Answer records the result of a handler. The result is dropped if its event is no
// longer pending.
func (x *Exchange) Answer(r api.AnswerRequest) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if p := x.pending[r.ID]; p != nil {
		p.addResult(r)
	}
}

// addResult merges the result of one handler into the answer: the answer gets the highest exit
// code, and reports success only if every handler exited with 0.
func (p *pendingEvent) addResult(r api.AnswerRequest) {
	if !p.running[r.Handler] {
		return
	}
	a := &p.answer
	if r.ExitCode == nil {
		a.Outcome = abandoned
	} else {
		a.ExitCode = max(a.ExitCode, byte(*r.ExitCode))
	}
	if a.ExitCode != 0 {
		a.Outcome = exited
	}
	if room := api.MaxOutput - len(a.output); len(r.Output) > room {
		r.Output = strings.ToValidUTF8(r.Output[:room], "")
		a.Truncated = true
	}
	a.output = append(a.output, r.Output...)
	delete(p.running, r.Handler)
	if len(p.running) == 0 {
		close(p.done)
	}
}

// HandleEvent starts to collect the handlers' results if the sender of e waits for answers (e
// has a ticket). It also wakes this member's queries, because a member that they wait for may
// have failed. out is the API form of e. Call HandleEvent for every cluster event, before
// handlers can receive out.
func (x *Exchange) HandleEvent(e cluster.Event, out api.Event) {
	if e.Call.Ticket != 0 && !x.addPending(e, out.User.ID) {
		x.send(e.Member.Instance, message{Kind: kindAnswer, Ticket: e.Call.Ticket, Outcome: overloaded}, false)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, q := range x.queries {
		signal(q.changed)
	}
}

// addPending starts waiting for the handlers of e. It returns false if too many events
// are pending.
func (x *Exchange) addPending(e cluster.Event, id string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if known := x.pending[id] != nil; known || len(x.pending) == maxPending {
		return known
	}
	p := &pendingEvent{
		sender: e.Member.Instance, running: map[string]bool{}, done: make(chan struct{}), acked: make(chan struct{}, 1),
		answer: message{header: header{Kind: kindAnswer, Ticket: e.Call.Ticket}},
	}
	for id, h := range x.handlers {
		if h.name == e.Call.Name {
			p.running[id] = true
		}
	}
	if len(p.running) == 0 {
		p.answer.Outcome = noHandler
		close(p.done)
	}
	x.pending[id] = p
	x.wg.Go(func() {
		x.deliver(p, time.Duration(e.Call.WaitMS)*time.Millisecond)
		x.mu.Lock()
		defer x.mu.Unlock()
		delete(x.pending, id)
	})
	return true
}

// deliver sends the answer of p if it is complete within wait. Retries use a stream,
// because the network may be dropping datagrams.
func (x *Exchange) deliver(p *pendingEvent, wait time.Duration) {
	select {
	case <-p.done:
	case <-time.After(wait):
		return
	case <-x.ctx.Done():
		return
	}
	for i := range maxAttempts {
		x.send(p.sender, p.answer, i > 0)
		select {
		case <-time.After(firstRetry<<i + rand.N(firstRetry)):
		case <-p.acked:
			return
		case <-x.ctx.Done():
			return
		}
	}
}

func (x *Exchange) handleAck(m message) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, p := range x.pending {
		if p.sender == m.from && p.answer.Ticket == m.Ticket {
			signal(p.acked)
		}
	}
}
