package lockclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/lockclient/internal/conn"
)

// TryAcquire takes the lock name if it is free and nobody waits for it. Otherwise it
// returns a *HeldError. It waits only for the answer of Redis.
func (c *Client) TryAcquire(ctx context.Context, name string, opts ...Option) (*Lock, error) {
	l, err := c.acquire(ctx, name, false, opts)
	if err != nil {
		return nil, fmt.Errorf("acquire lock: %w", err)
	}
	return l, nil
}

// Acquire takes the lock name. If the lock is held, it waits in the queue until its turn,
// or until ctx is done; then the error wraps ctx's cause. Waiters of all processes get
// the lock in the order in which they asked.
//
// If ctx's deadline passes, the error is a *HeldError if Redis said recently that others
// have the lock, and an *UnavailableError if Redis has not answered. This applies to
// TryAcquire, too.
//
// If Redis cannot carry out the first request, Acquire returns an *UnavailableError at
// once. A waiter that is in the queue already keeps its place and asks again until Redis
// is back.
func (c *Client) Acquire(ctx context.Context, name string, opts ...Option) (*Lock, error) {
	l, err := c.acquire(ctx, name, true, opts)
	if err != nil {
		return nil, fmt.Errorf("acquire lock: %w", err)
	}
	return l, nil
}

func (c *Client) acquire(ctx context.Context, name string, wait bool, opts []Option) (*Lock, error) {
	r, err := c.request(name, wait, opts)
	if err != nil {
		return nil, err
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx) // before anything is sent that would have to be undone
	}
	if c.closing.Load() || !c.begin() {
		return nil, ErrClosed
	}
	defer c.done()
	if ctx.Err() != nil {
		return c.obtain(ctx, r, wait) // it sends nothing, so it has nothing to explain
	}
	l, err := c.obtain(ctx, r, wait)
	if err != nil {
		err = c.explainDeadline(ctx, r, err)
	}
	return l, err
}

// obtain requests r's lock, and waits for it if wait is true.
func (c *Client) obtain(ctx context.Context, r *request, wait bool) (*Lock, error) {
	c.register(r)
	a, sent, left, err := c.ask(ctx, r)
	switch {
	case err != nil:
		c.unregister(r)
		if left.mayHaveRun(err) {
			c.withdraw(r, left.last)
		}
		return nil, err
	case a.held:
		l, err := c.granted(ctx, r, a.fence, a.since, sent, r.ttl)
		if errors.Is(err, errLate) {
			c.unregister(r)
			c.withdraw(r, nil)
			err = explain(c.addr, err)
		}
		return l, err
	case !wait:
		c.unregister(r)
		v, _ := decodeValue(a.holder)
		return nil, &HeldError{Name: r.name, Holder: v.holder}
	}
	return c.wait(ctx, r, sent, a)
}

// lateGrants is how often a lock is requested if the grant arrives too late. The first
// request may have had to wait for a connection.
const lateGrants = 3

// ask runs acquire.lua for r. sent is when the request was sent. After an error the lock
// may have been granted nevertheless, as left tells.
func (c *Client) ask(ctx context.Context, r *request) (a answer, sent moment, left receipt, err error) {
	for attempt := 1; ; attempt++ {
		if c.closing.Load() {
			return answer{}, sent, receipt{}, ErrClosed
		}
		sent = now()
		var reply any
		reply, left, err = c.call(ctx, 0, acquireScript, r.arguments())
		if err != nil {
			left.again = left.again || attempt > 1
			return answer{}, sent, left, err
		}
		text, _ := reply.(string)
		a, ok := decodeAnswer(text)
		if !ok {
			return answer{}, sent, receipt{}, errReply(acquireScript, reply)
		}
		if isForeign(a.holder) {
			return answer{}, sent, receipt{}, c.foreign(r.keys[0])
		}
		if !a.held || attempt == lateGrants || sent.add(trusted(r.ttl)).after(now()) {
			return a, sent, receipt{}, nil
		}
	}
}

// notReached are the causes after which Redis has not received a request.
var notReached = []Cause{CauseRefused, CauseUnknown, CauseStarted}

// notExecuted reports whether err means that Redis has changed nothing, because it said
// so or was not reached.
func notExecuted(err error) bool {
	var u *UnavailableError
	var handshake *handshakeError
	return errors.As(err, &u) && (u.replied() || slices.Contains(notReached, u.Cause) || errors.As(err, &handshake))
}

// errLate: a grant took longer to arrive than it is valid. Redis still knows the request:
// a caller that asks again gets the lock, or its old place in the queue.
var errLate = fmt.Errorf("the grant did not arrive in time: %w", context.DeadlineExceeded)

// granted returns the lock of r, which was granted for span from sent on, or later. It
// ends the request r unless it returns errLate.
func (c *Client) granted(ctx context.Context, r *request, fence uint64, since int64, sent moment, span time.Duration) (*Lock, error) {
	l := &Lock{c: c, r: r, heapIndex: -1, begun: time.Now(), fence: fence, values: ctx}
	l.extendTo(sent, span)
	if r.limit != limitAlone {
		l.value = encodeValue(r.id, fence, since, r.meta)
	}
	ok, forced := l.start()
	switch {
	case !ok && !c.closing.Load():
		return nil, fmt.Errorf("%w: within %v", errLate, span)
	case !ok:
		c.unregister(r)
		c.withdraw(r, nil)
		return nil, ErrClosed
	}
	if c.cfg.WaitReplicas > 0 {
		if err := c.confirm(ctx, l); err != nil {
			return nil, err
		}
	}
	c.health.acquired.Add(1)
	c.events.send(Event{Type: LockAcquired, Name: r.name, Fence: fence, Took: l.begun.Sub(r.began)})
	if forced {
		l.forced()
	}
	return l, nil
}

// hungFor is for how long a Redis that hangs may still carry out what it has received.
const hungFor = time.Minute

// quickWithdrawals is after how many attempts withdraw slows down: an outage may leave
// thousands of locks to withdraw.
const quickWithdrawals = 100

// withdraw removes r from the queue and releases what it may have been granted. It works
// in the background, and tries again until what Redis carries out within hungFor has
// expired. left is a call of r without a reply, or nil.
func (c *Client) withdraw(r *request, left *conn.Call) {
	c.background(func() {
		ctx, cancel := context.WithTimeout(context.Background(), hungFor+r.ttl)
		defer cancel()
		sure := false
		for attempt := 0; ; attempt++ {
			_, call, err := c.call(ctx, 0, leaveScript, r.leaveArguments(""))
			switch {
			case err == nil && (sure || left.Before(call.last)), errors.Is(err, ErrClosed):
				return
			case err == nil:
				// A lost call may arrive after this one: send it once more.
				sure = true
			case permanent(err):
				return
			}
			wait := attempt
			if attempt >= quickWithdrawals {
				wait = slowly
			}
			if !c.pause(ctx, wait) {
				return
			}
		}
	})
}

// permanent reports whether waiting does not help against err.
func permanent(err error) bool {
	var u *UnavailableError
	return errors.As(err, &u) && u.permanent()
}

// pause waits before the next attempt, longer each time, or until a failover. It reports false
// if there should be none because ctx is done or the client closes.
func (c *Client) pause(ctx context.Context, attempt int) bool {
	t := time.NewTimer(c.backoff(attempt))
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-c.sentinels.replaced():
		return true
	case <-ctx.Done():
	case <-c.life.Done():
	}
	return false
}
