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
	e := &eventQueue{deliver: deliver, wake: make(chan struct{}, 1), done: make(chan struct{})}
	if deliver == nil {
		close(e.done)
		return e
	}
	go e.loop()
	return e
}

func (e *eventQueue) send(ev Event) {
	if e.deliver == nil {
		return
	}
	ev.At = time.Now()
	e.mu.Lock()
	if !e.stopped {
		e.queue = append(e.queue, ev)
	}
	e.mu.Unlock()
	e.signal()
}

func (e *eventQueue) signal() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

func (e *eventQueue) loop() {
	defer close(e.done)
	for range e.wake {
		e.mu.Lock()
		queue := e.queue
		stopped := e.stopped
		e.queue = nil
		e.mu.Unlock()
		for _, ev := range queue {
			e.deliver(ev)
		}
		if stopped {
			return
		}
	}
}

// mute drops all events that are not delivered yet, and later ones.
func (e *eventQueue) mute() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stopped = true
	e.queue = nil
}

// stop delivers the events that were sent, and returns when the goroutine has ended.
func (e *eventQueue) stop() {
	e.mu.Lock()
	e.stopped = true
	e.mu.Unlock()
	e.signal()
	<-e.done
}
