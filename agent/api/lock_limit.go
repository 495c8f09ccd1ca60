package api

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Extend restarts the clock of LockOptions.AtMost. ctx is the context that [Client.Do] passed to its
// function, or one derived from it. If calls of Do are nested, Extend affects the innermost one that
// has a limit.
//
// Call it whenever your code has made progress, and not from a timer, which would keep running while
// your code hangs. It sends no request, and is safe for concurrent use. It does nothing if there is no
// limit, or if the lock has been lost.
func Extend(ctx context.Context) {
	if limit, ok := ctx.Value(holdLimitKey{}).(*holdLimit); ok {
		limit.extend()
	}
}

type holdLimitKey struct{}

// A holdLimit is the clock of LockOptions.AtMost. Its methods compare times, because the timer fires
// late in a process that was paused.
type holdLimit struct {
	atMost time.Duration
	expire func() // may be called more than once

	mu    sync.Mutex
	timer *time.Timer
	end   time.Time // zero after stop
}

func startHoldLimit(atMost time.Duration, expire func()) *holdLimit {
	end := time.Now().Add(atMost)
	return &holdLimit{atMost: atMost, expire: expire, end: end, timer: time.AfterFunc(atMost, expire)}
}

func (l *holdLimit) extend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Before(l.end) {
		l.end = now.Add(l.atMost)
		l.timer.Reset(l.atMost)
	}
}

// stop stops the clock. If the time is already up, it calls expire.
func (l *holdLimit) stop() {
	l.mu.Lock()
	overdue := !time.Now().Before(l.end)
	l.end = time.Time{}
	l.timer.Stop()
	l.mu.Unlock()
	if overdue {
		l.expire()
	}
}

func limitProblem(name string, atMost time.Duration) *Problem {
	return KindLockLost.Problem(fmt.Sprintf("lock %q was lost: it was held for longer than LockOptions.AtMost (%v)", name, atMost),
		"find out where the function hangs; if it is only slow, call api.Extend as it makes progress, or raise AtMost")
}

// refuseAtMost returns an error if o has a limit, which the method called call cannot enforce.
func (o LockOptions) refuseAtMost(call string) error {
	if o.AtMost == 0 {
		return nil
	}
	return KindBadRequest.Problem(call+" does not support LockOptions.AtMost", "use Client.Do, or leave AtMost at 0")
}
