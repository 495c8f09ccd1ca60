package agent

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// diskPatience is how long a write may take. Meanwhile this host announces no changes.
const diskPatience = 3 * time.Second

var errDiskHangs = errors.New("the disk does not answer")

// A diskQueue runs work with files that may never end, as on a mount that hangs. It runs one
// piece at a time, because each that hangs costs a thread. The zero value is ready.
type diskQueue struct {
	once    sync.Once
	turn    chan struct{}
	overdue atomic.Bool // the last piece has exceeded its limit
}

// do returns the error of f, or errDiskHangs after limit; sooner behind a piece that is overdue.
// After errDiskHangs f may still run, so the caller must not touch what it sets.
func (q *diskQueue) do(limit time.Duration, f func() error) error {
	q.once.Do(func() { q.turn = make(chan struct{}, 1) })
	late := time.After(limit)
	busy := late
	if q.overdue.Load() {
		busy = time.After(limit / 30)
	}
	select {
	case q.turn <- struct{}{}:
		q.overdue.Store(false)
	case <-busy:
		return errDiskHangs
	}
	done := make(chan error, 1)
	go func() {
		defer func() { <-q.turn }()
		done <- f()
	}()
	select {
	case err := <-done:
		return err
	case <-late:
		q.overdue.Store(true)
		return errDiskHangs
	}
}
