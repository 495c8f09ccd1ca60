package lease

import (
	"container/heap"
	"sync"
	"time"
)

// suspendCheckInterval is how often Timers check whether the machine was suspended, while any entry
// is set.
const suspendCheckInterval = 2 * time.Second

// Timers is a set of values with a due time each, and calls Wake with the values that are due.
//
// All values share one runtime timer. Most locks are released long before they are due, and setting
// a runtime timer for each would wake a thread for nothing. Remove leaves the shared timer running,
// so that the next Set usually need not set it again.
//
// After the machine was suspended, Wake gets all values, due or not, because the runtime timer does
// not count the suspension.
type Timers[T any] struct {
	Wake func([]T)

	mu            sync.Mutex
	heap          timerHeap[T]
	timer         *time.Timer
	firesAt       time.Time     // zero if the timer is not set
	lastSuspended time.Duration // readSuspendedTime() at the last check
}

// A Timer is the entry of one value in Timers.
type Timer[T any] struct {
	Value   T
	at      time.Time
	heapPos int // index in the heap plus 1; 0 if it is not set
}

// Set sets the time of e to at, replacing any time that was set before.
func (t *Timers[T]) Set(e *Timer[T], at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e.at = at
	if e.heapPos == 0 {
		heap.Push(&t.heap, e)
	} else {
		heap.Fix(&t.heap, e.heapPos-1)
	}
	t.schedule()
}

// Remove removes e.
func (t *Timers[T]) Remove(e *Timer[T]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.heapPos > 0 {
		heap.Remove(&t.heap, e.heapPos-1)
	}
}

// schedule sets the timer for the first entry. The caller holds t.mu.
func (t *Timers[T]) schedule() {
	if len(t.heap) == 0 {
		return
	}
	firesInTime := !t.firesAt.IsZero() && !t.heap[0].at.Before(t.firesAt)
	if firesInTime {
		return
	}
	now := time.Now()
	d := min(t.heap[0].at.Sub(now), suspendCheckInterval)
	t.firesAt = now.Add(d)
	if t.timer == nil {
		t.lastSuspended = readSuspendedTime()
		t.timer = time.AfterFunc(d, t.fire)
	} else {
		t.timer.Reset(d)
	}
}

func (t *Timers[T]) fire() {
	end := time.Now()
	t.mu.Lock()
	t.firesAt = time.Time{}
	if s := readSuspendedTime(); s-t.lastSuspended > minSuspension {
		cachedSuspended.Store(int64(s))
		t.lastSuspended = s
		end = end.AddDate(1, 0, 0) // wake every entry
	}
	t.mu.Unlock()
	t.Wake(t.PopDue(end))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.schedule()
}

// PopDue removes and returns the values whose time is not after end.
func (t *Timers[T]) PopDue(end time.Time) (due []T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.heap) > 0 && !t.heap[0].at.After(end) {
		due = append(due, heap.Pop(&t.heap).(*Timer[T]).Value)
	}
	return due
}

// Stop stops the timer.
func (t *Timers[T]) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
	}
}

type timerHeap[T any] []*Timer[T]

func (h timerHeap[T]) Len() int           { return len(h) }
func (h timerHeap[T]) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].heapPos = i + 1
	h[j].heapPos = j + 1
}

func (h *timerHeap[T]) Push(x any) {
	e := x.(*Timer[T])
	*h = append(*h, e)
	e.heapPos = len(*h)
}

func (h *timerHeap[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last] = nil
	e.heapPos = 0
	*h = (*h)[:last]
	return e
}
