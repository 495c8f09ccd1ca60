package lockclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// releaseGrace is how long Release continues after its context is done.
const releaseGrace = 2 * time.Second

// errAnswerLost: a release was sent again, and did not find the lock.
var errAnswerLost = fmt.Errorf("the lock is no longer held, but the answer to its release was lost: %w", io.ErrUnexpectedEOF)

// A Lock is held until it is released or lost. Its methods are safe for concurrent use.
//
// It has no goroutine: the client's timer calls it for each renewal and at the deadline.
type Lock struct {
	c      *Client
	r      *request
	fence  uint64
	value  string          // of a shared hold
	values context.Context // gives Context its values
	begun  time.Time       // when it was acquired

	mu      sync.Mutex
	state   lockState
	lease   Lease
	until   moment // when the lease ends; Deadlines.Hold
	err     error  // why it is no longer held
	ctx     context.Context
	cancel  context.CancelCauseFunc
	lost    chan struct{}
	due     moment // when to renew it next
	settled bool   // it has been held for settleAfter
	manual  bool   // only Renew renews it
	tries   int    // renewals without an answer
	queued  bool   // one of them has not been sent yet
	attempt int    // failed renewals in a row
	atLeast time.Duration

	// Guarded by timers.mu.
	wakeAt    time.Time
	heapIndex int // in timers.locks; -1 if it is not there

	release    sync.Once
	releaseErr error
}

type lockState int

const (
	stateHeld lockState = iota
	stateReleased
	stateLost
)

// maxTries is the most renewals of one lock without an answer.
const maxTries = 4

// settleAfter is how long a lock is held before the client subscribes to messages about
// it, and dials a connection for renewals. Shorter holds do not need them.
const settleAfter = 100 * time.Millisecond

// start ends the wait of l's request and starts l's timer. ok is false if l has expired
// already or the client closes. forced is true if l was released by force before its
// grant arrived: the two arrive on different connections.
func (l *Lock) start() (ok, forced bool) {
	t := now()
	left := l.until.sub(t)
	if left <= 0 {
		return false, false
	}
	first := min(left/3, settleAfter)
	l.due = t.add(first)
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if l.c.closing.Load() {
		return false, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.c.leaveQueue(l.r)
	l.r.lock = l
	l.c.timers.set(l, l.due.t)
	return true, l.r.forced == l.fence
}

// Name returns the lock's name.
func (l *Lock) Name() string { return l.r.name }

// Fence returns the fencing token of this hold, which is greater than that of any earlier
// hold of this lock. Give it to the protected resource, so that it can reject requests
// with a smaller one.
func (l *Lock) Fence() uint64 { return l.fence }

// Context returns a context that ends when the lock is lost, with a *LostError as its
// cause, or released, with ErrReleased. It has the values of the context that was given
// to Acquire, but does not end with it.
func (l *Lock) Context() context.Context {
	l.checkExpiry()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithCancelCause(context.WithoutCancel(l.values))
		if l.state != stateHeld {
			l.cancel(l.err)
		}
	}
	return l.ctx
}

// checkExpiry marks l as lost if its time is over. A process that was stopped may run
// before its timer has fired.
func (l *Lock) checkExpiry() {
	if !l.Valid() {
		l.lose(ErrExpired, true)
	}
}

// Lost returns a channel that is closed when the lock is lost. It is not closed when the
// lock is released.
func (l *Lock) Lost() <-chan struct{} {
	l.checkExpiry()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost == nil {
		l.lost = make(chan struct{})
		if l.state == stateLost {
			close(l.lost)
		}
	}
	return l.lost
}

// Valid reports whether the lock is held. It only reads the clock, so it can be called
// before every write.
func (l *Lock) Valid() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state == stateHeld && l.until.after(now())
}

// Err returns nil while the lock is held, and then why it no longer is: ErrReleased or a
// *LostError.
func (l *Lock) Err() error {
	l.checkExpiry()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// lose marks l as lost for reason, if it is still held. If tidy is true, it also releases
// what Redis may still hold for it.
func (l *Lock) lose(reason error, tidy bool) {
	l.mu.Lock()
	if l.state != stateHeld {
		l.mu.Unlock()
		return
	}
	l.state = stateLost
	l.err = &LostError{Name: l.r.name, Fence: l.fence, Reason: reason}
	l.lease.Lost = time.Now()
	l.c.timers.remove(l)
	if l.cancel != nil {
		l.cancel(l.err)
	}
	if l.lost != nil {
		close(l.lost)
	}
	l.mu.Unlock()
	l.c.unregister(l.r)
	l.c.countLost(reason)
	l.c.events.send(l.event(LockLost, reason))
	if tidy {
		l.c.withdraw(l.r, nil)
	}
}

// Release releases the lock and calls the next waiter. It ends Context first. It returns
// a *LostError if the lock was no longer held, and an *UnavailableError if Redis does not
// answer: then the lock expires, or is released as soon as Redis answers again. After ctx
// is done, Release continues for up to two seconds. Later calls return the result of the
// first.
//
// If the connection breaks before the answer, Release tries again. If the lock is gone by
// then, the result is an *UnavailableError too: the first attempt has probably released it,
// but only its answer could have told that from a loss. A lease that had ended is a loss.
func (l *Lock) Release(ctx context.Context) error {
	l.release.Do(func() { l.releaseErr = l.releaseNow(ctx) })
	return l.releaseErr
}

func (l *Lock) releaseNow(ctx context.Context) error {
	l.checkExpiry()
	l.mu.Lock()
	if l.state == stateLost {
		defer l.mu.Unlock()
		return l.err
	}
	l.state = stateReleased
	l.err = ErrReleased
	l.r.keep = l.atLeast
	l.c.timers.remove(l)
	if l.cancel != nil {
		l.cancel(l.err)
	}
	l.mu.Unlock()
	l.c.unregister(l.r)

	s, args := releaseScript, append(l.r.args[:argOwn], &l.r.id)
	if l.r.keep > 0 || l.r.limit != limitAlone {
		s, args = leaveScript, l.r.leaveArguments(l.value)
	}
	reply, left, err := l.c.call(ctx, releaseGrace, s, args)
	if err == nil {
		err = decodeOutcome(s, reply)
	} else if !errors.Is(err, ErrClosed) {
		l.c.withdraw(l.r, left.last)
	}
	gone := errors.Is(err, ErrExpired) || errors.Is(err, ErrStolen)
	// If a repeated release finds no lock, the first one may have removed it, unless Redis must
	// still keep it. The grant is at most this old:
	age := min(time.Since(l.r.began), time.Since(l.begun)+l.r.ttl)
	if gone && left.again && age >= l.r.keep {
		gone, err = false, explain(l.c.addr, errAnswerLost)
	}
	switch {
	case err == nil:
		l.c.events.send(l.event(LockReleased, nil))
	case gone:
		if errors.Is(err, ErrExpired) && time.Until(l.Deadline()) > 0 {
			err = ErrDeleted
		}
		l.c.events.send(l.event(LockLost, err))
		l.c.countLost(err)
		err = &LostError{Name: l.r.name, Fence: l.fence, Reason: err}
	default:
		err = fmt.Errorf("release lock %q: %w", l.r.name, err)
		l.c.events.send(l.event(LockReleased, err))
	}
	return err
}

// event returns an event about the end of l. reason may be nil.
func (l *Lock) event(t EventType, reason error) Event {
	e := Event{Type: t, Name: l.r.name, Fence: l.fence, Took: time.Since(l.begun)}
	if reason != nil {
		e.Reason = reason.Error()
	}
	return e
}
