//go:build unix

package runner

import (
	"context"
	"os"
	"os/signal"
	"time"
)

// Lock implements `peer lock`: it acquires the lock, runs COMMAND and releases the lock.
func Lock(ctx context.Context, connector Connector, j *Job) error {
	sigs := CatchSignals()
	defer signal.Stop(sigs.raw)
	locks, err := j.OpenLocker(ctx, connector)
	if err != nil {
		return err
	}
	timeout := closeTimeout
	defer func() { runWithTimeout(timeout, func() { _ = locks.Close() }) }()

	defer j.Close()
	held, err := j.Acquire(ctx, locks, sigs.exceptReloads)
	if err != nil {
		timeout = leaveQueueTimeout
		return err
	}
	return j.Run(ctx, held, sigs.ForegroundControl())
}

var (
	// baseReleaseTimeout bounds the release of the lock, and closeTimeout the closing of
	// connections after it. Together they delay the exit by less than a second.
	baseReleaseTimeout = extendTimeoutInTests(600 * time.Millisecond)
	closeTimeout       = extendTimeoutInTests(300 * time.Millisecond)
	// leaveQueueTimeout bounds the removal of this process from the lock's queue after a signal.
	// Giving up is safe, because a dead waiter does not block the waiters behind it.
	leaveQueueTimeout = extendTimeoutInTests(500 * time.Millisecond)
)

// extendTimeoutInTests returns d, unless PEER_TEST_EXIT_TIMEOUT is set to a longer duration. End-to-end
// tests set the variable, because on a busy machine even a healthy Redis exceeds the timeouts
// above.
func extendTimeoutInTests(d time.Duration) time.Duration {
	longer, err := time.ParseDuration(os.Getenv("PEER_TEST_EXIT_TIMEOUT"))
	if err != nil {
		return d
	}
	return max(d, longer)
}

// runWithTimeout runs f in a goroutine, and waits at most d for it to return.
func runWithTimeout(d time.Duration, f func()) {
	done := make(chan struct{})
	go func() {
		f()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(d):
	}
}
