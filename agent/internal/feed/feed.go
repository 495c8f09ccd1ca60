// Package feed keeps the recent events of the cluster and of the locks, as one agent saw
// them, in a bounded list. Readers pull from it, so a slow reader never delays a writer.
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

// DefaultCapacity is how many events an agent's feed keeps.
const DefaultCapacity = 1024

// ErrClosed is returned to waiting readers when the feed is closed.
var ErrClosed = errors.New("the feed is closed")

// Feed is a bounded, numbered list of events. It is safe for concurrent use, and starts
// no goroutines.
type Feed struct {
	instance string
	capacity int
	now      func() time.Time

	mu     sync.Mutex
	events []api.Event   // entries are never changed: readers share them without mu
	seq    uint64        // the sequence number of the newest event
	added  chan struct{} // closed and replaced when an event is added
	closed bool
}

// New returns an empty feed for the agent's instance. It keeps at most capacity events,
// and drops the oldest quarter when it is full.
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
	f.seq++
	e.Seq = f.seq
	e.Instance = f.instance
	if e.At.IsZero() {
		e.At = f.now()
	}
	e.At = e.At.UTC()
	if len(f.events) == f.capacity {
		// Copy: readers may still use the old list.
		drop := (f.capacity + 3) / 4
		f.events = append(make([]api.Event, 0, f.capacity), f.events[drop:]...)
	}
	f.events = append(f.events, e)
	close(f.added)
	f.added = make(chan struct{})
}

// Events returns the events after since, oldest first, and waits until there is one. If
// since belongs to another start, or some events after it are no longer kept, the first
// event is a reset, followed by all that are kept. The caller must not change the result.
// The error is ctx.Err() or ErrClosed.
func (f *Feed) Events(ctx context.Context, since api.EventID) ([]api.Event, error) {
	for {
		f.mu.Lock()
		events := f.events
		seq := f.seq
		more := f.added
		closed := f.closed
		f.mu.Unlock()
		lastDropped := seq - uint64(len(events)) // number of the last event that is no longer kept
		switch {
		case since.Instance != "" && since.Instance != f.instance, since.Seq > seq, since.Seq < lastDropped:
			reset := api.Event{
				Seq: lastDropped, Instance: f.instance, Type: api.EventReset, At: f.now().UTC(),
				Text: "earlier events are lost, after a restart of the agent or too many events: fetch the present state again",
			}
			return slices.Concat([]api.Event{reset}, events), nil
		case since.Seq < seq:
			return slices.Clip(events[since.Seq-lastDropped:]), nil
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

// Last returns the id of the newest event.
func (f *Feed) Last() api.EventID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return api.EventID{Instance: f.instance, Seq: f.seq}
}

// Status returns the numbers of the oldest and newest event.
func (f *Feed) Status() api.StatusEvents {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := api.StatusEvents{Seq: f.seq, Instance: f.instance}
	if len(f.events) > 0 {
		out.Oldest = f.events[0].Seq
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
