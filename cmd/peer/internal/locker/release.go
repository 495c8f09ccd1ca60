//go:build unix

package locker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/base/redisconn"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

var (
	// ReleaseTimeout bounds the release of a lock, and CloseTimeout the closing of connections after
	// it. Together they delay the exit by less than a second.
	ReleaseTimeout = exit.MaxDelay(600 * time.Millisecond)
	CloseTimeout   = exit.MaxDelay(300 * time.Millisecond)
	// flushTimeout bounds the wait for the history when the process exits. It must be shorter than
	// CloseTimeout, which includes it. A report that was sent in time is stored even if the process
	// exits before the answer.
	flushTimeout = exit.MaxDelay(200 * time.Millisecond)
)

// directReleaseTimeout bounds a release that does not go through the agent. Where the primary can be
// switched, it outlasts the pause of writes, because exiting would drop the release.
func directReleaseTimeout(cfg lockclient.Config) time.Duration {
	if redisconn.ListsSentinels(cfg.URL) || cfg.MajorityOf > 1 {
		return max(ReleaseTimeout, restart.ReleaseWindow)
	}
	return ReleaseTimeout
}

var errWaitTimeout = errors.New("time is up")

// release releases held. It tries for at most limit, and not after the lock has expired. If
// retrying is closed by then, it also waits while the agent retries the release.
func release(held Hold, limit time.Duration, history *recorder.Recorder, retrying <-chan struct{}) error {
	if errors.Is(held.Err(), lockclient.ErrReleased) {
		return lockclient.ErrReleased // a second Release would wait for the first, which may hang
	}
	if held.Err() != nil {
		return held.Release(context.Background()) // sends no request
	}
	timeout := min(limit, time.Until(held.Deadlines(0).Hold))
	if timeout <= 0 { // this process was suspended, and its timers have not fired yet
		return &lockclient.LostError{Name: held.Name(), Fence: held.Fence(), Reason: lockclient.ErrExpired}
	}
	err := fmt.Errorf("release lock %q: no answer within %v", held.Name(), limit)
	answer := make(chan error, 1)
	writesBefore := history.Writes()
	go func() { answer <- held.Release(context.Background()) }()
	select {
	case err = <-answer:
		return err
	case <-time.After(timeout):
	}
	select {
	case <-retrying:
		timeout = restart.RedisWindow
	default:
		// If Redis is slow, the release may have been queued behind a write to the run history. That
		// write must not make the release fail, so wait once more.
		if history.Writes() == writesBefore {
			return err
		}
	}
	select {
	case err = <-answer:
	case <-time.After(timeout):
	}
	return err
}

// AwaitRelease gives a release that has timed out more time, because exiting would drop it. Together
// with ReleaseTimeout, the wait covers a Redis stall of 2.5 seconds.
func AwaitRelease(held Hold) {
	if errors.Is(held.Err(), lockclient.ErrReleased) {
		retry.WaitAtMost(restart.RedisWindow, func() { _ = held.Release(context.Background()) }) // waits for the first
	}
}

// RepeatRelease sends a failed release to the agent again, because an agent that has restarted knows
// nothing of it. A direct lock client repeats its releases by itself. Use Inspect to see the result.
func RepeatRelease(ctx context.Context, held Hold) {
	if h, ok := held.(*agentHold); ok {
		_ = h.client.Release(ctx, h.apiLease())
	}
}

// KeepAtLeast stores the minimum hold time d of held in Redis, unless ctx ends first.
func KeepAtLeast(ctx context.Context, held Hold, d time.Duration) error {
	stored := make(chan error, 1)
	go func() { stored <- held.AtLeast(d) }() // returns at the latest when the lock ends
	select {
	case err := <-stored:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Withdraw releases held in spite of its minimum hold time.
func Withdraw(locks Locker, held Hold) {
	retry.WaitAtMost(ReleaseTimeout, func() { _ = held.AtLeast(0) })
	_ = locks.Release(held)
}
