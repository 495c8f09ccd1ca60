//go:build unix

package runner

import (
	"context"
	"os/signal"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/retry"
)

// Lock implements `peer lock`: it acquires the lock, runs COMMAND and releases the lock.
func Lock(ctx context.Context, connector locker.Connector, spec *Spec) error {
	f := OpenForeground(ctx, connector, spec, plainSteps{})
	defer f.Close()
	held, err := f.Acquire(ctx)
	if err != nil {
		return err
	}
	f.WarnIfUnwatched(ctx, held)
	return f.Run(ctx, held, RunOptions{})
}

// A Foreground is the only Attempt of its process, so it takes over the signals and the terminal.
type Foreground struct {
	attempt *Attempt
	sigs    *Signals
	opened  atomic.Pointer[locker.Locker] // after a signal, Acquire may return while the Locker is still being opened
	hasRun  bool
}

// OpenForeground returns a Foreground, which connects at its first Acquire. The caller must close it.
func OpenForeground(ctx context.Context, connector locker.Connector, spec *Spec, steps Steps) *Foreground {
	f := &Foreground{attempt: NewAttempt(spec, nil, AttemptOptions{Streams: spec.Streams}), sigs: CatchSignals("")}
	spec.UnignoreStopSignal()
	f.attempt.steps = steps
	f.attempt.openLocks = func() (locker.Locker, error) {
		locks, err := openLocker(ctx, connector, spec)
		if spec.ConnectWait > 0 && locker.AgentGone(err) {
			return nil, exit.WithCode(exit.Unavailable, err)
		}
		if err == nil {
			f.opened.Store(&locks)
		}
		return locks, err
	}
	return f
}

// Close writes what is left of the history, and closes the connections.
func (f *Foreground) Close() {
	f.attempt.Close()
	timeout := LeaveQueueTimeout
	if f.hasRun {
		timeout = locker.CloseTimeout
	}
	if locks := f.opened.Load(); locks != nil {
		retry.WaitAtMost(timeout, func() { _ = (*locks).Close() })
	}
	signal.Stop(f.sigs.raw)
}

// Acquire is Attempt.Acquire. It reads the Spec's Request anew, so the caller may change that between two calls.
func (f *Foreground) Acquire(ctx context.Context) (locker.Hold, error) {
	f.attempt.request = f.attempt.spec.Request
	return f.attempt.Acquire(ctx, f.sigs.ExceptReloads)
}

// WarnIfUnwatched tells the user if --expect has no effect on the run that is about to begin under held.
func (f *Foreground) WarnIfUnwatched(ctx context.Context, held locker.Hold) {
	if err := f.attempt.checkWatched(ctx, held); err != nil {
		f.attempt.spec.Out.Note("warning: %s will run, but --expect cannot watch it: %v", output.Cell(held.Name()), err)
	}
}

// RunOptions describe one run of a Foreground.
type RunOptions struct {
	Env []string  // variables that are added to the environment
	Due time.Time // the scheduled time that the run stands for, or zero
}

// Run is Attempt.Run.
func (f *Foreground) Run(ctx context.Context, held locker.Hold, o RunOptions) error {
	f.hasRun = true
	ctl := f.sigs.ForegroundControl()
	ctl.Env = o.Env
	ctl.Due = o.Due
	return f.attempt.Run(ctx, held, ctl)
}

// Sleep waits for d. It returns an error if a signal asks this process to exit.
func (f *Foreground) Sleep(d time.Duration) error {
	if s := SleepUnlessSignaled(f.sigs.ExceptReloads, d); s != 0 {
		return exit.BySignal(s)
	}
	return nil
}

// MustExit reports whether a signal has asked this process to exit. err is the result of its last call.
func (f *Foreground) MustExit(err error) bool {
	return f.sigs.ExitSignal(err) != 0 || InterruptedAtTerminal(err)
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

// OpenLockerPool is openLocker for a process that runs for long.
func OpenLockerPool(ctx context.Context, connector locker.Connector, spec *Spec) (*locker.Pool, error) {
	return locker.OpenPool(func() (locker.Locker, error) { return openLocker(ctx, connector, spec) })
}
