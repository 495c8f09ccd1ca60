package elector

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector/rules"
)

// queueReadTimeout bounds a read of a lock's queue. The worker of a new holder may have to wait for
// this read before it starts.
const queueReadTimeout = time.Second

// shardResources holds the lock and the worker of one shard. Only the event loop uses it.
type shardResources struct {
	cancel   context.CancelCauseFunc // cancels the wait for the lock, or the worker
	lock     Lock                    // nil unless the lock is held
	released chan struct{}           // closed when the release of the lock begins

	term       *Term // nil unless a worker runs
	restarting bool  // the worker is being stopped for a restart
	hung       bool  // the worker's health check has failed for too long
}

// acquire waits for the lock of shard i in the background, and reports the result to the state
// machine.
func (c *Candidate) acquire(i int) {
	ctx, cancel := context.WithCancelCause(c.ctx)
	c.shards[i].cancel = cancel
	c.goroutines.Go(func() {
		defer cancel(nil)
		lock, err := c.acquireUnlessSuspended(ctx, i)
		cancelled := ctx.Err() != nil
		c.enqueue(func(now time.Time) {
			switch {
			case err == nil:
				c.onGranted(i, lock)
			case cancelled, errors.Is(err, errSuspended):
				c.machine.OnNotGranted(now, i, "")
			case c.cfg.Retryable(err), errors.Is(err, context.DeadlineExceeded):
				c.machine.OnNotGranted(now, i, c.cfg.DescribeError(err))
			default:
				c.machine.OnNotGranted(now, i, "")
				c.beginShutdown(err)
			}
		})
	})
}

// onGranted records a newly acquired lock, and watches for its loss until it is released.
func (c *Candidate) onGranted(i int, lock Lock) {
	s := &c.shards[i]
	released := make(chan struct{})
	s.lock = lock
	s.released = released
	c.machine.OnGranted(i, lock.Fence())
	c.goroutines.Go(func() {
		select {
		case <-released:
			return
		case <-lock.Lost():
		}
		c.enqueue(func(time.Time) {
			if s.released == released {
				c.machine.OnLockLost(i)
			}
		})
	})
}

// release releases the lock of shard i in the background.
func (c *Candidate) release(i int) {
	s := &c.shards[i]
	lock := s.lock
	close(s.released)
	*s = shardResources{}
	c.abortRollout(i, "its lock is released")
	c.goroutines.Go(func() {
		_ = releaseLock(c.ctx, lock) // if the release fails, the lock expires
		c.enqueue(func(now time.Time) { c.machine.OnReleased(now, i) })
	})
}

func (c *Candidate) startQueueRead(i int, withRoster bool) {
	c.goroutines.Go(func() {
		q, err := c.readQueue(i, withRoster)
		c.enqueue(func(now time.Time) { c.machine.OnQueueRead(now, i, q, c.errorText(err)) })
	})
}

func (c *Candidate) errorText(err error) string {
	if err == nil {
		return ""
	}
	return c.cfg.DescribeError(err)
}

// readQueue reads what the state machine needs to decide whether a waiter should get the lock of
// shard i: the lock's waiters, the priority and handover requests and, if withRoster is set, the
// roster (the list of candidates with their eligibility). It skips reads whose result would be
// unused, because a healthy leader calls it every second and usually finds no request.
func (c *Candidate) readQueue(i int, withRoster bool) (q rules.Queue, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, queueReadTimeout)
	defer cancel()
	if c.cfg.Shards == 0 && c.cfg.Publisher != nil {
		// An error does not stop the other reads: a leader that lacks permission to read the
		// requests must still hand over its lock when its host is drained.
		q.Requests, err = c.cfg.Locker.Inspect(ctx, api.RequestsLock(c.cfg.Name))
		if len(q.Requests.Holds()) == 0 && !withRoster {
			return q, err
		}
	}
	if q.Lock, err = c.cfg.Locker.Inspect(ctx, c.lockName(i)); err != nil {
		return rules.Queue{}, err
	}
	if withRoster && len(q.Lock.Waiters) > 0 {
		if q.Roster, err = c.cfg.Locker.Inspect(ctx, api.RosterLock(c.cfg.Name)); err != nil {
			return rules.Queue{}, err
		}
	}
	return q, nil
}

// startWorker runs the worker of shard i in the background, together with the goroutines that watch
// its lock and its health.
func (c *Candidate) startWorker(i int) {
	ctx, cancel := context.WithCancelCause(c.ctx)
	s := &c.shards[i]
	term := &Term{Shard: i, LockName: c.lockName(i), Lock: s.lock}
	restarted := s.restarting
	s.cancel = cancel
	s.term = term
	s.restarting = false
	s.hung = false
	ready := func() { c.enqueue(func(now time.Time) { c.onWorkerReady(now, term) }) }
	c.goroutines.Go(func() {
		var watchers sync.WaitGroup
		if !c.cfg.RunWatchesLock {
			watchers.Go(func() { cancelOnLoss(ctx, term.Lock, cancel) })
		}
		if c.cfg.Check != nil {
			watchers.Go(func() { c.watchHealth(ctx, i, ready) })
		}
		term.OnStarted = func(exited <-chan struct{}) {
			if restarted && c.cfg.Check == nil {
				watchers.Go(func() { readyAfterSettling(ctx, exited, ready) })
			}
		}
		result := Result{Outcome: rules.Lost, Reason: "its lock was lost before the work began"}
		if c.cfg.RunWatchesLock || term.Lock.Err() == nil {
			result = c.cfg.Run(ctx, *term)
		}
		cancel(errTermOver)
		watchers.Wait()
		c.enqueue(func(now time.Time) {
			if result.EndsCandidate {
				c.beginShutdown(result.Err)
				result.Outcome = rules.Stopped
			}
			s.term = nil
			if result.Outcome != rules.Stopped {
				c.abortRollout(i, result.Reason)
			}
			c.machine.OnWorkerEnded(now, i, result.Outcome, result.Reason)
		})
	})
}

var errTermOver = errors.New("the worker has ended")

func cancelOnLoss(ctx context.Context, lock Lock, cancel context.CancelCauseFunc) {
	select {
	case <-lock.Lost():
		cancel(lock.Err())
	case <-ctx.Done():
	}
}
