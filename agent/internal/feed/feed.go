// Package feed keeps the recent events of the cluster and of the locks, as one agent saw
// them, in bounded memory. Readers pull from it, so a slow reader never delays a writer.
//
// Each class of events (see retain.Class) has its own capacity, so lock traffic cannot push out a
// member's failure. Older events may therefore have gaps between them. A reader gets a reset event
// in place of each gap, with the number of the last missing event. Every other event is numbered
// one higher than the event before it.
//
// Each start of an agent numbers its events from 1. An event's id also contains the agent's
// instance id, which differs for each start. A reader that resumes from an id of an earlier
// start therefore gets a reset event (api.EventReset), followed by all events that the feed
// still has.
package feed

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// DefaultCapacity is how many events of each class an agent's feed keeps.
const DefaultCapacity = 1024

// ErrClosed is returned to waiting readers when the feed is closed.
var ErrClosed = errors.New("the feed is closed")

// Feed is a bounded, numbered list of events. It is safe for concurrent use, and starts
// no goroutines.
type Feed struct {
	instance string
	capacity int
	now      func() time.Time

	mu      sync.Mutex
	history history
	added   chan struct{} // closed and replaced when an event is added
	closed  bool
}

// New returns an empty feed for the agent's instance. It keeps at most capacity events of each
// class, and drops the oldest quarter of a class that is full.
func New(instance string, capacity int, now func() time.Time) *Feed {
	return &Feed{instance: instance, capacity: capacity, now: now, added: make(chan struct{})}
}

// Add appends e, sets its id and, if it has none, its time, and wakes the readers. After
// Close it does nothing.
func (f *Feed) Add(e api.Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return
	}
	e.Instance = f.instance
	if e.At.IsZero() {
		e.At = f.now()
	}
	e.At = e.At.UTC()
	f.history.add(e, f.capacity)
	close(f.added)
	f.added = make(chan struct{})
}

// Events returns the events after since, oldest first, and waits until there is one. If
// since belongs to another start, the result is a reset followed by all events that are kept. A
// reset also replaces each run of events that are no longer kept. The caller owns the slice, but
// must not change what the events point to.
// The error is ctx.Err() or ErrClosed.
func (f *Feed) Events(ctx context.Context, since api.EventID) ([]api.Event, error) {
	for {
		f.mu.Lock()
		h := f.history
		more := f.added
		closed := f.closed
		f.mu.Unlock()
		switch {
		case since.Instance != "" && since.Instance != f.instance, since.Seq > h.seq:
			return f.afterRestart(h), nil
		case since.Seq < h.seq:
			return f.after(h, since.Seq), nil
		case closed:
			return nil, ErrClosed
		}
		select {
		case <-more:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// after returns the events of h that are newer than seq, with a reset in each gap.
func (f *Feed) after(h history, seq uint64) []api.Event {
	var out []api.Event
	for e := range h.after(seq) {
		if e.Seq > seq+1 {
			reset := f.reset(e.Seq-1, "some events are no longer kept: fetch the current state again")
			reset.Missed = h.droppedAfter(seq)
			out = append(out, reset)
		}
		out = append(out, e)
		seq = e.Seq
	}
	return out
}

// afterRestart returns all events of h, for a reader that may have missed events of any type.
func (f *Feed) afterRestart(h history) []api.Event {
	reset := f.reset(0, "earlier events were lost when the agent restarted: fetch the current state again")
	events := f.after(h, 0)
	if len(events) > 0 && events[0].Type == api.EventReset {
		reset.Seq = events[0].Seq
		events = events[1:]
	}
	return slices.Insert(events, 0, reset)
}

func (f *Feed) reset(seq uint64, text string) api.Event {
	return api.Event{Seq: seq, Instance: f.instance, Type: api.EventReset, At: f.now().UTC(), Text: text}
}

// Last returns the id of the newest event.
func (f *Feed) Last() api.EventID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return api.EventID{Instance: f.instance, Seq: f.history.seq}
}

// Status returns the range of the newest events that has no gaps.
func (f *Feed) Status() api.StatusEvents {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := api.StatusEvents{Seq: f.history.seq, Oldest: min(f.history.seq, 1), Instance: f.instance}
	for _, seq := range f.history.lastDropped {
		out.Oldest = max(out.Oldest, seq+1)
	}
	return out
}

// Close makes waiting readers return ErrClosed.
func (f *Feed) Close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		close(f.added)
	}
}
