package backend

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/internal/base/restart"
)

// isRefusal reports whether a running Redis has rejected the command for a reason that usually
// passes, such as READONLY during a failover. The command has not run.
func (e *Error) isRefusal() bool {
	transient := e.Action == Retry || e.Action == Redirect || e.Action == Reconnect
	return transient && e.notExecuted && e.Cause != CauseLoading
}

// A refusalTracker knows since when one server has refused all writes.
type refusalTracker struct {
	since atomic.Pointer[time.Time] // nil while it accepts them
}

// recordFailure marks a refusal for RefusalPause, so err must not be shared yet.
func (t *refusalTracker) recordFailure(err error) {
	e, ok := errors.AsType[*Error](err)
	if !ok || !e.isRefusal() {
		return
	}
	t.since.CompareAndSwap(nil, new(time.Now()))
	e.refusingSince = t.since.Load()
}

func (t *refusalTracker) recordWrite() { t.since.Store(nil) }

// RefusalPause is like RestartPause, for a Redis that is running but has refused the command. The
// time counts from the server's first refusal, or from the caller's first failure if that is earlier,
// as when a Cluster refuses only one slot.
func RefusalPause(err error, firstFailure time.Time) (pause time.Duration, ok bool) {
	e, ok := errors.AsType[*Error](err)
	if !ok || !e.isRefusal() {
		return 0, false
	}
	left := restart.RedisWindow - time.Since(firstFailure)
	if e.refusingSince != nil {
		left = min(left, restart.RedisWindow-time.Since(*e.refusingSince))
	}
	return min(restartRetryInterval, left), left > 0
}
