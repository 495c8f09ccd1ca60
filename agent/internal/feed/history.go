package feed

import (
	"iter"
	"maps"
	"slices"
	"sort"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/retain"
)

// history stores the events of a Feed. A copy is a snapshot that can be read without a lock,
// because add never overwrites anything that the copy refers to.
type history struct {
	seq         uint64                         // the number of the newest event
	byClass     [retain.NumClasses][]api.Event // oldest first
	lastDropped map[api.EventType]uint64       // the number of the newest dropped event of each type
}

// add numbers e and stores it. If its class is full, the oldest quarter of the class is dropped.
func (h *history) add(e api.Event, capacity int) {
	h.seq++
	e.Seq = h.seq
	class := retain.ClassOf(e)
	events := h.byClass[class]
	if len(events) == capacity {
		drop := (capacity + 3) / 4
		lastDropped := map[api.EventType]uint64{}
		maps.Copy(lastDropped, h.lastDropped)
		for _, old := range events[:drop] {
			lastDropped[old.Type] = old.Seq
		}
		h.lastDropped = lastDropped
		events = append(make([]api.Event, 0, capacity), events[drop:]...)
	}
	h.byClass[class] = append(events, e)
}

// after yields the events that are newer than seq, in order.
func (h *history) after(seq uint64) iter.Seq[api.Event] {
	return func(yield func(api.Event) bool) {
		unread := h.byClass
		for class, events := range unread {
			first := sort.Search(len(events), func(i int) bool { return events[i].Seq > seq })
			unread[class] = events[first:]
		}
		for {
			next := -1
			for class, events := range unread {
				if len(events) == 0 {
					continue
				}
				if next < 0 || events[0].Seq < unread[next][0].Seq {
					next = class
				}
			}
			if next < 0 || !yield(unread[next][0]) {
				return
			}
			unread[next] = unread[next][1:]
		}
	}
}

// droppedAfter returns the types of the dropped events that are newer than seq, sorted.
func (h *history) droppedAfter(seq uint64) []api.EventType {
	var types []api.EventType
	for t, last := range h.lastDropped {
		if last > seq {
			types = append(types, t)
		}
	}
	slices.Sort(types)
	return types
}
