//go:build unix

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// Control connects a running COMMAND (the user's program) to the signals and the terminal of this
// process. With the zero Control, COMMAND gets neither.
type Control struct {
	Env       []string         // variables that are added to the environment
	Due       time.Time        // the scheduled time that the run stands for, or zero
	Signals   <-chan os.Signal // signals to forward to COMMAND
	OnStarted func()           // called once COMMAND has started
	// Suspend is called when the terminal has stopped COMMAND with s. It must call warn and then
	// stop this process too. If Suspend is nil, COMMAND does not get the terminal.
	Suspend func(g guarded, s syscall.Signal, warn func())
	// OnRunning is called once COMMAND has started under a lock, with a channel that is closed when
	// COMMAND's own process has ended. It may be nil.
	OnRunning func(exited <-chan struct{})
	// Terminating returns the SIGINT or SIGTERM that this process has received, or 0. The sender may
	// have signalled COMMAND directly too. Terminating may be nil.
	Terminating func() syscall.Signal
	// IsTransient reports whether a failure to start COMMAND is transient. It may be nil.
	IsTransient func(error) bool
	// Interrupt passes on a ^C that only COMMAND has received. It may be nil.
	Interrupt func()
}

// A StartError is what Control.IsTransient gets if the system has refused to start COMMAND.
type StartError = guard.StartError

// passInterrupt passes on a ^C that COMMAND has handled. If err, the result of the run, says that ^C
// has ended COMMAND, DieBySignal passes it on instead.
func (c Control) passInterrupt(res guard.Result, err error) {
	if res.Interrupted && !InterruptedAtTerminal(err) && c.Interrupt != nil {
		c.Interrupt()
	}
}

func (c Control) got(s syscall.Signal) bool { return c.Terminating != nil && c.Terminating() == s }

// Run runs COMMAND under held, an acquired lock, until COMMAND ends, the lock is lost, or ctx ends.
// It releases the lock once all processes of COMMAND are gone.
//
// When ctx ends, COMMAND gets SIGTERM or StopSignal, and SIGKILL after StopTimeout. Run then returns
// the cause of ctx, unless the lock was lost first.
//
// A shard of an election keeps its lock if COMMAND has ended by itself or could
// not be started, so that the caller can start COMMAND again. Any COMMAND keeps its lock if it is
// stopped for a restart.
func (a *Attempt) Run(ctx context.Context, held locker.Hold, ctl Control) (err error) {
	notifyEnded := a.systemd.TrackCommand(ctx, held.Name(), held.Fence())
	defer notifyEnded()
	g, deadlines, err := a.startLocked(ctx, held, ctl)
	if err != nil {
		report := failedStartReport(ctx, err)
		if !a.isShard() && !stopErrorOf(err).Restart {
			a.releaseUnused(held, report)
		}
		if report != nil {
			run := a.recordRun(held, ctl)
			run.End(*report)
			run.Submit()
		}
		return err
	}
	// The guard is the helper process that supervises COMMAND. It is dismissed only after the lock
	// is released, because it must release the lock if this process dies first.
	defer g.Dismiss()
	var res guard.Result
	defer func() { ctl.passInterrupt(res, err) }() // once the lock is released and the run is recorded
	if ctl.OnRunning != nil {
		ctl.OnRunning(g.Exited())
	}
	run := a.recordRun(held, ctl)
	defer run.Submit()
	seen := a.supervise(ctx, held, deadlines, g, ctl)
	res, gerr := g.Result()
	res = asAfterTerm(res)
	res = asInterrupted(res, seen.forwarded)
	end := endingOf(res, seen, stopErrorOf(context.Cause(ctx)).Restart)
	var report api.RunReport
	switch end {
	case endedByStop, endedByRestart, endedByLostRestart:
		report = stoppedReport(context.Cause(ctx), ctl)
		if hasFailedToStop(res) {
			report = withFailedStop(report, res.Code)
			a.progress().showFailedStop(res.Code)
		}
	case endedByLoss:
		report = recorder.LostReport(a.lossReason(held, seen))
	case endedByLimit:
		report = a.spec.overranReport()
	case endedByItself:
		report = exitedReport(res, seen.forwarded, ctl)
		if a.request.Role == api.RoleJob {
			report = failIfCutOff(report)
		}
	}
	if res.Interrupted && a.isLeader() { // the candidate exits, so nobody should miss it
		report.StopCause = api.StopInterrupt
	}
	report.ForcedStop = forcedStop(res, seen.forwarded)
	run.End(report)
	a.steps.Ended(report)
	a.progress().showCleanup(res)
	a.progress().showKill(res, seen)

	switch end {
	case endedByStop:
		_ = a.locks.Release(held)
		return context.Cause(ctx)
	case endedByRestart:
		return context.Cause(ctx)
	case endedByLoss, endedByLostRestart:
		return a.finishLostRun(held, seen, res)
	}
	result := a.spec.commandError(res, gerr)
	if end == endedByLimit {
		result = exit.WithCode(exit.Overran, fmt.Errorf("%s: %s was stopped: %s", a.spec.Out.Name, a.request.Name, report.Reason))
	}
	if a.KeepsLockAfter != nil && a.KeepsLockAfter(result) {
		return result
	}
	return cmp.Or(a.releaseAfterRun(ctx, held, run, seen, ctl), result)
}

// releaseAfterRun releases held, unless it is a shard's. It returns an error only if the lock turns out to have
// been lost.
func (a *Attempt) releaseAfterRun(ctx context.Context, held locker.Hold, run *recorder.Run, seen supervision, ctl Control) error {
	if a.isShard() {
		return nil
	}
	a.reportWatchedEnd(run)
	err := a.locks.Release(held)
	if le, ok := errors.AsType[*lockclient.LostError](err); ok {
		return exit.WithCode(exit.LockLost, fmt.Errorf("%s: %w; COMMAND had already exited", a.spec.Out.Name, le))
	}
	if seen.forwarded == 0 {
		err = a.awaitEnd(ctx, held, err, run, ctl.Signals)
	}
	if err != nil {
		a.spec.Out.Note("%v; if it is still held, it expires within %v", err, max(a.spec.TTL, a.spec.MinHold))
	}
	return nil
}

// finishLostRun returns the error for a run whose lock was lost, or was about to expire.
func (a *Attempt) finishLostRun(held locker.Hold, seen supervision, res guard.Result) error {
	why := a.lossReason(held, seen)
	_ = a.locks.Release(held) // if COMMAND was stopped in time, the lock may still be held
	end := "was stopped"
	if res.Defied {
		end = "could not be stopped, and ended by itself"
	}
	return exit.WithCode(exit.LockLost, fmt.Errorf("%s: %w; COMMAND %s", a.spec.Out.Name, why, end))
}

// lossReason returns the error for a COMMAND that was stopped because its lock was lost or about to
// expire.
func (a *Attempt) lossReason(held locker.Hold, seen supervision) error {
	why := held.Err()
	// If the lock is not renewed by the deadline for SIGTERM, the guard closes the connection to
	// the agent, which causes ErrHoldEnded. The failed renewal is then the real cause to report.
	endedByGuard := seen.pastTermDeadline && errors.Is(why, api.ErrHoldEnded)
	if !seen.lost || why == nil || errors.Is(why, lockclient.ErrReleased) || endedByGuard {
		why = fmt.Errorf("lock %q could not be renewed in time", a.request.Name)
		if err := held.RenewErr(); err != nil {
			why = fmt.Errorf("%w: %w", why, err)
		}
	}
	return why
}

// A transient failure to start is retried every startRetryInterval for startRetryWindow, under the
// same lock. The window covers the copying of a large binary.
const (
	startRetryInterval = 100 * time.Millisecond
	startRetryWindow   = 2 * time.Second
)

// A transientStartError is a failure to start COMMAND that may go away, as during a deploy.
type transientStartError struct{ error }

func (e transientStartError) Unwrap() error { return e.error }

// startLocked starts COMMAND under held. It also returns the deadlines that it passed to the guard:
// when to stop COMMAND unless the lock is renewed.
func (a *Attempt) startLocked(ctx context.Context, held locker.Hold, ctl Control) (guarded, lockclient.Deadlines, error) {
	if a.spec.StartErr != nil {
		return nil, lockclient.Deadlines{}, a.spec.StartErr
	}
	for end := time.Now().Add(startRetryWindow); ; retry.Sleep(ctx, startRetryInterval) {
		held.TopUp(ctx)
		deadlines := held.Deadlines(a.spec.Grace)
		if ctx.Err() != nil {
			return nil, deadlines, context.Cause(ctx)
		}
		env := []string{"PEER_LOCK_NAME=" + held.Name(), fmt.Sprintf("PEER_LOCK_FENCE=%d", held.Fence())}
		g, err := a.start(a.request.Name, locker.TieOf(held), deadlines, env, ctl)
		switch {
		case err == nil:
			return g, deadlines, nil
		case ctl.IsTransient == nil || !ctl.IsTransient(err):
			return nil, deadlines, a.spec.startError(err)
		case time.Now().After(end):
			return nil, deadlines, transientStartError{a.spec.startError(err)}
		}
	}
}

// RunUnlocked runs COMMAND without a lock.
func (a *Attempt) RunUnlocked(title string, ctl Control) error {
	g, err := a.start(title, locker.Tie{}, lockclient.Deadlines{}, nil, ctl)
	if err != nil {
		return a.spec.startError(err)
	}
	for over := false; !over; {
		select {
		case <-g.Done():
			over = true
		case s := <-ctl.Signals:
			g.Signal(s.(syscall.Signal))
		case s := <-g.Suspended():
			ctl.Suspend(g, s, func() {})
		}
	}
	res, err := g.Result()
	a.progress().showCleanup(res)
	a.progress().showKill(res, supervision{})
	err = a.spec.commandError(res, err)
	ctl.passInterrupt(res, err)
	return err
}
