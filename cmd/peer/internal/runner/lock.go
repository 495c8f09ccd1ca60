//go:build unix

package runner

import (
	"context"
	"os/signal"
	"runtime"
	"sync/atomic"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/retry"
)

// Lock implements `peer lock` and `peer job`: it acquires the lock, runs COMMAND and releases the lock.
func Lock(ctx context.Context, connector locker.Connector, spec *Spec) error {
	sigs := CatchSignals()
	defer signal.Stop(sigs.raw)
	spec.unignoreStopSignal()
	attempt := NewAttempt(spec, nil)
	var opened atomic.Pointer[locker.Locker] // after a signal, Acquire may return while openLocks still runs
	attempt.openLocks = func() (locker.Locker, error) {
		locks, err := openLocker(ctx, connector, spec)
		if spec.ConnectWait > 0 && locker.AgentGone(err) {
			return nil, exit.WithCode(exit.Unavailable, err)
		}
		if err == nil {
			opened.Store(&locks)
		}
		return locks, err
	}
	timeout := locker.CloseTimeout
	defer func() {
		if locks := opened.Load(); locks != nil {
			retry.WaitAtMost(timeout, func() { _ = (*locks).Close() })
		}
	}()
	defer attempt.Close()
	held, err := attempt.Acquire(ctx, sigs.exceptReloads)
	if err != nil {
		timeout = leaveQueueTimeout
		return err
	}
	if err := attempt.checkWatched(ctx, held); err != nil {
		spec.Out.Note("warning: %s will run, but --expect cannot watch it: %v", output.Cell(spec.Name), err)
	}
	return attempt.Run(ctx, held, sigs.ForegroundControl())
}

// openLocker returns a Locker for the locks of spec.
func openLocker(ctx context.Context, connector locker.Connector, spec *Spec) (locker.Locker, error) {
	if runtime.GOOS != "linux" && output.IsTerminal(spec.Out.Stderr) {
		spec.Out.Note(
			"on %s a child of COMMAND that starts its own session may outlive the lock, and so may COMMAND when the machine sleeps; see `peer help install`",
			runtime.GOOS)
	}
	return locker.Open(ctx, connector, spec.Request, spec.ErrWithoutRedis)
}

// openLockerPool is openLocker for a process that runs for long.
func openLockerPool(ctx context.Context, connector locker.Connector, spec *Spec) (*locker.Pool, error) {
	return locker.OpenPool(func() (locker.Locker, error) { return openLocker(ctx, connector, spec) })
}
