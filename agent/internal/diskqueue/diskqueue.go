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

// ErrHangs says that an operation has not ended in time.
var ErrHangs = errors.New("the disk does not answer")

// A Queue runs one operation at a time, because each that hangs costs a thread. The zero value
// is ready.
type Queue struct {
	once    sync.Once
	slot    chan struct{}
	overdue atomic.Bool // the last operation has exceeded its limit
}

// Do returns the error of f, or ErrHangs after limit; sooner behind one that is overdue.
// After ErrHangs f may still run, so the caller must not touch what it sets.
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
		return ErrHangs
	}
	done := make(chan error, 1)
	go func() {
		defer func() { <-q.slot }()
		done <- f()
	}()
	select {
	case err := <-done:
		return err
	case <-timeout:
		q.overdue.Store(true)
		return ErrHangs
	}
}
