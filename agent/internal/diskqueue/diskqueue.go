// Package diskqueue bounds the wait for file operations that may never end, as on a mount that hangs.
package diskqueue

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Timeout is how long a write may take.
const Timeout = 3 * time.Second

// ErrTimeout is returned when an operation does not finish in time.
var ErrTimeout = errors.New("the disk does not answer")

// A Queue runs one file operation at a time, because each hung operation blocks an OS
// thread. The zero value is ready to use.
type Queue struct {
	once    sync.Once
	slot    chan struct{}             // a semaphore, held while an operation runs
	overdue atomic.Bool               // the last operation has exceeded its limit
	began   atomic.Pointer[time.Time] // of the running operation, if any
}

// Do runs f and returns its error, or ErrTimeout after limit. If an earlier operation has
// timed out and still runs, Do fails fast: it waits for that operation only a thirtieth of
// limit. After ErrTimeout f may still be running, so the caller must not touch the variables
// that f writes.
func (q *Queue) Do(limit time.Duration, f func() error) error {
	q.once.Do(func() { q.slot = make(chan struct{}, 1) })
	timeout := time.After(limit)
	queueTimeout := timeout
	if q.overdue.Load() {
		queueTimeout = time.After(limit / 30)
	}
	select {
	case q.slot <- struct{}{}:
		q.overdue.Store(false)
	case <-queueTimeout:
		return ErrTimeout
	}
	done := make(chan error, 1)
	go func() {
		defer func() { <-q.slot }()
		q.began.Store(new(time.Now()))
		defer q.began.Store(nil)
		done <- f()
	}()
	select {
	case err := <-done:
		return err
	case <-timeout:
		q.overdue.Store(true)
		return ErrTimeout
	}
}

// IsStuck reports whether an operation has been running for at least Timeout.
func (q *Queue) IsStuck() bool {
	began := q.began.Load()
	return began != nil && time.Since(*began) >= Timeout
}
