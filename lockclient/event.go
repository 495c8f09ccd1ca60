package lockclient

import (
	"sync"
	"time"
)

// EventType is the type of an Event.
type EventType string

// The types of events.
const (
	LockAcquired EventType = "lock_acquired"
	LockReleased EventType = "lock_released"
	LockLost     EventType = "lock_lost"
	RedisUp      EventType = "redis_up"
	RedisDown    EventType = "redis_down"
)

// An Event is something that happened to a lock of this client, or to Redis.
type Event struct {
	Type  EventType
	Name  string // name of the lock; empty for redis_up and redis_down
	Role  Role
	Fence uint64
	At    time.Time
	// Took is the time that the acquisition took for lock_acquired, and otherwise the time for
	// which the lock was held.
	Took   time.Duration
	Reason string // why the lock was lost, or Redis is down
	Detail string // why the last renewal of an expired lock failed, if one did
	Err    error  // the LostError's Reason for lock_lost, such as ErrExpired
}

// An eventQueue delivers events in order from one goroutine, which runs from startEvents to stop.
// send never blocks.
type eventQueue struct {
	deliver func(Event)
	wake    chan struct{}
	done    chan struct{}

	mu      sync.Mutex
	queue   []Event
	stopped bool
}

func startEvents(deliver func(Event)) *eventQueue {
	q := &eventQueue{deliver: deliver, wake: make(chan struct{}, 1), done: make(chan struct{})}
	if deliver == nil {
		close(q.done)
		return q
	}
	go q.loop()
	return q
}

func (q *eventQueue) send(ev Event) {
	if q.deliver == nil {
		return
	}
	ev.At = time.Now()
	q.mu.Lock()
	if !q.stopped {
		q.queue = append(q.queue, ev)
	}
	q.mu.Unlock()
	q.signal()
}

func (q *eventQueue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *eventQueue) loop() {
	defer close(q.done)
	for range q.wake {
		q.mu.Lock()
		queue := q.queue
		stopped := q.stopped
		q.queue = nil
		q.mu.Unlock()
		for _, ev := range queue {
			q.deliver(ev)
		}
		if stopped {
			return
		}
	}
}

// discard drops all events that are not delivered yet, and later ones.
func (q *eventQueue) discard() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
	q.queue = nil
}

// stop delivers the events that were sent, and returns when the goroutine has ended.
func (q *eventQueue) stop() {
	q.mu.Lock()
	q.stopped = true
	q.mu.Unlock()
	q.signal()
	<-q.done
}
