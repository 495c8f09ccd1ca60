//go:build unix

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/elector"
	"github.com/peerhq/peer/internal/retry"
	"github.com/peerhq/peer/lockclient"
)

// Control connects a running COMMAND (the user's program) to the signals and the terminal of this
// process. With the zero Control, COMMAND gets neither.
type Control struct {
	Signals   <-chan os.Signal // signals to forward to COMMAND
	OnStarted func()           // called once COMMAND has started
	// Suspend is called when the terminal has stopped COMMAND with s. It must call warn and then
	// stop this process too. If Suspend is nil, COMMAND does not get the terminal.
	Suspend func(g *guard.Guard, s syscall.Signal, warn func())
	// OnRunning is called once COMMAND has started under a lock, with a channel that is closed when
	// COMMAND's own process has ended. It may be nil.
	OnRunning func(exited <-chan struct{})
	// GotSIGTERM reports whether this process has received SIGTERM. If so, the sender may have
	// signalled COMMAND directly too. GotSIGTERM may be nil.
	GotSIGTERM func() bool
	// IsTransient reports whether a failure to start COMMAND is transient. It may be nil.
	IsTransient func(error) bool
}

// Run runs COMMAND under held, an acquired lock, until COMMAND ends, the lock is lost, or ctx ends.
// It releases the lock once all processes of COMMAND are gone.
//
// When ctx ends, COMMAND gets SIGTERM, and SIGKILL after StopTimeout. Run then returns the cause of
// ctx, unless the lock was lost first.
//
// A job that runs one shard of an election keeps its lock if COMMAND has ended by itself or could
// not be started, so that the caller can start COMMAND again. Any job keeps its lock if it is
// stopped for a restart.
func (j *Job) Run(ctx context.Context, held Hold, ctl Control) error {
	notifyEnded := j.systemd.TrackCommand(ctx, held.Name(), held.Fence())
	defer notifyEnded()
	g, deadlines, err := j.startLocked(ctx, held, ctl)
	if err != nil {
		if !j.isShard && !stopErrorOf(err).Restart {
			j.releaseUnused(held)
		}
		j.recordFailedStart(ctx, held, err)
		return err
	}
	// The guard is the helper process that supervises COMMAND. It is dismissed only after the lock
	// is released, because it must release the lock if this process dies first.
	defer g.Dismiss()
	if ctl.OnRunning != nil {
		ctl.OnRunning(g.Exited())
	}
	run := j.recordRun(held)
	defer run.submit()
	lost, pastTermDeadline, cancelled := j.supervise(ctx, held, deadlines, g, ctl)
	res, gerr := g.Result()
	stoppedByContext := cancelled && (res.Planned || res.Stopped)
	switch {
	case stoppedByContext:
		run.end(yieldedReport(context.Cause(ctx)))
	case lost || res.Stopped:
		run.end(lostReport(j.lossReason(held, lost, pastTermDeadline)))
	default:
		run.end(exitedReport(res, ctl))
	}
	j.showKill(res, stopErrorOf(context.Cause(ctx)))
	if stoppedByContext {
		cause := context.Cause(ctx)
		if !stopErrorOf(cause).Restart {
			_ = j.release(held)
			return cause
		}
		if !lost && !res.Stopped {
			return cause
		}
	}
	if !lost && !res.Stopped && !j.isShard {
		err := j.release(held)
		if le, ok := errors.AsType[*lockclient.LostError](err); ok {
			return exit.WithCode(exit.LockLost, fmt.Errorf("%s: %w; COMMAND had ended by itself", j.Out.Name, le))
		}
		if err != nil {
			j.Out.Note("%v; if it is still held, it expires within %v", err, max(j.TTL, j.MinHold))
		}
	}
	if lost || res.Stopped {
		why := j.lossReason(held, lost, pastTermDeadline)
		j.release(held) // if COMMAND was stopped in time, the lock may still be held
		end := "was stopped"
		if res.Defied {
			end = "could not be stopped, and ended by itself"
		}
		return exit.WithCode(exit.LockLost, fmt.Errorf("%s: %w; COMMAND %s", j.Out.Name, why, end))
	}
	return j.commandError(res, gerr)
}

// lossReason returns the error for a COMMAND that was stopped because its lock was lost or about to
// expire. lost and pastTermDeadline are the results of supervise.
func (j *Job) lossReason(held Hold, lost, pastTermDeadline bool) error {
	why := held.Err()
	// If the lock is not renewed by the deadline for SIGTERM, the guard closes the connection to
	// the agent, which causes ErrHoldEnded. The failed renewal is then the real cause to report.
	endedByGuard := pastTermDeadline && errors.Is(why, api.ErrHoldEnded)
	if !lost || why == nil || errors.Is(why, lockclient.ErrReleased) || endedByGuard {
		why = fmt.Errorf("lock %q could not be renewed in time", j.Name)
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
func (j *Job) startLocked(ctx context.Context, held Hold, ctl Control) (*guard.Guard, lockclient.Deadlines, error) {
	for end := time.Now().Add(startRetryWindow); ; retry.Sleep(ctx, startRetryInterval) {
		held.TopUp(ctx)
		deadlines := held.Deadlines(j.Grace)
		if ctx.Err() != nil {
			return nil, deadlines, context.Cause(ctx)
		}
		cfg := guard.Config{Title: j.Name, Deadlines: deadlines}
		cfg.Env = []string{"PEER_LOCK_NAME=" + held.Name(), fmt.Sprintf("PEER_LOCK_FENCE=%d", held.Fence())}
		attachHold(&cfg, held)
		g, err := j.start(cfg, ctl)
		switch {
		case err == nil:
			return g, deadlines, nil
		case ctl.IsTransient == nil || !ctl.IsTransient(err):
			return nil, deadlines, j.startError(err)
		case time.Now().After(end):
			return nil, deadlines, transientStartError{j.startError(err)}
		}
	}
}

// stopErrorOf returns the elector.StopError that err wraps, or the zero value.
func stopErrorOf(err error) elector.StopError {
	if stop, ok := errors.AsType[*elector.StopError](err); ok {
		return *stop
	}
	return elector.StopError{}
}

// stopTimeout returns the time from SIGTERM to SIGKILL while the lock is held, and the flag that
// sets it.
func (j *Job) stopTimeout(stop elector.StopError) (time.Duration, string) {
	if stop.Hung {
		return j.Grace, "--grace"
	}
	return cmp.Or(j.StopTimeout, j.Grace), "--stop-timeout"
}

// showKill tells the user if COMMAND, or a process that it has left behind, was killed.
func (j *Job) showKill(res guard.Result, stop elector.StopError) {
	if !res.Killed {
		return
	}
	subject := "COMMAND"
	if res.Signal != syscall.SIGKILL {
		subject = "a process that COMMAND left"
	}
	if j.isShard {
		subject = output.Cell(j.Name) + ": " + subject
	}
	timeout := j.Grace
	flag := "--grace"
	if res.Planned {
		timeout, flag = j.stopTimeout(stop)
	}
	if res.Stopped {
		j.Out.Note("%s was killed: it had not ended after TERM when the lock ran out", subject)
		return
	}
	j.Out.Note("%s was killed: it had not ended %v after TERM; %s sets that time", subject, timeout, flag)
}

// runUnlocked runs COMMAND without a lock.
func (j *Job) runUnlocked(title string, ctl Control) error {
	g, err := j.start(guard.Config{Title: title}, ctl)
	if err != nil {
		return j.startError(err)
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
	j.showKill(res, elector.StopError{})
	return j.commandError(res, err)
}

// start fills in the job's part of cfg, and starts COMMAND under a guard process.
func (j *Job) start(cfg guard.Config, ctl Control) (*guard.Guard, error) {
	cfg.Path = j.Path
	cfg.Args = j.Args
	cfg.Stdin = j.Stdin
	cfg.Grace = j.Grace
	cfg.All = j.StopDescendants
	cfg.Env = slices.Concat(j.Environ.ForChild(), cfg.Env, j.ExtraEnv)
	cfg.Output = j.Output
	cfg.NoTerminal = ctl.Suspend == nil
	if err := j.connectOutput(&cfg); err != nil {
		return nil, err
	}
	g, err := j.preparedGuard.Start(cfg)
	if err == nil && ctl.OnStarted != nil {
		ctl.OnStarted()
	}
	return g, err
}

// prepareGuard fills in the job's part of cfg, and starts COMMAND's guard process in advance. It
// does nothing for a shard, so that waiting for a shard costs no process.
func (j *Job) prepareGuard(cfg guard.Config) {
	if j.isShard {
		return
	}
	cfg.Title = j.Name
	cfg.Env = j.Environ.ForChild()
	cfg.Stdin = j.Stdin
	cfg.Output = j.Output
	if j.connectOutput(&cfg) == nil { // otherwise start reports the error
		j.preparedGuard.Prepare(cfg)
	}
}

// connectOutput gives the guard the pipes of --prefix-output, if that is set.
func (j *Job) connectOutput(cfg *guard.Config) (err error) {
	if j.prefixed != nil {
		cfg.Output, cfg.Stderr, err = j.prefixed.open()
	}
	return err
}

// Close ends the guard that Acquire has started in advance, unless Run has used it. The Job can
// be used again, unless its output is prefixed.
func (j *Job) Close() {
	j.preparedGuard.Close()
	j.prefixed.shutdown()
}

// commandError returns the error for a COMMAND that has ended, with its exit code.
func (j *Job) commandError(res guard.Result, err error) error {
	sig := res.Signal
	typed := false // the signal was typed at the terminal
	if res.Foreground {
		// A COMMAND that catches a signal conventionally exits with 128 plus its number.
		exitSignal := syscall.Signal(res.Code - 128)
		typed = exitSignal == syscall.SIGINT || exitSignal == syscall.SIGQUIT
		if typed {
			sig = exitSignal
		}
	}
	switch {
	case err != nil:
		return exit.WithCode(res.Code, fmt.Errorf("%s: %w", j.Out.Name, err))
	case isTerminating(sig):
		return &exit.Error{Code: res.Code, Signal: sig, FromKeyboard: typed}
	case res.Code != 0:
		return exit.WithCode(res.Code, nil)
	}
	return nil
}

// interruptedAtTerminal reports whether COMMAND ended because of ^C or ^\ at the terminal.
func interruptedAtTerminal(err error) bool {
	var ec *exit.Error
	return errors.As(err, &ec) && ec.FromKeyboard
}

// startError returns the error for a COMMAND that could not be started, with its exit code.
func (j *Job) startError(err error) error {
	var se *guard.StartError
	if errors.As(err, &se) {
		return exit.WithCode(se.Code, fmt.Errorf("%s: COMMAND %s cannot be run: %w", j.Out.Name, j.Args[0], se.Err))
	}
	return fmt.Errorf("%s: %w", j.Out.Name, err)
}

// release releases the lock. It tries for at most releaseTimeout, and not after the lock has
// expired.
func (j *Job) release(held Hold) error {
	if h, ok := held.(*agentHold); ok {
		defer h.disconnect()
	}
	if held.Err() != nil {
		return held.Release(context.Background()) // sends no request
	}
	limit := releaseTimeout(held)
	timeout := min(limit, time.Until(held.Deadlines(0).Hold))
	if timeout <= 0 { // this process was suspended, and its timers have not fired yet
		return &lockclient.LostError{Name: held.Name(), Fence: held.Fence(), Reason: lockclient.ErrExpired}
	}
	err := fmt.Errorf("release lock %q: no answer within %v", held.Name(), limit)
	answer := make(chan error, 1)
	writesBefore := j.recorder.writeCount()
	go func() { answer <- held.Release(context.Background()) }()
	select {
	case err = <-answer:
		return err
	case <-time.After(timeout):
	}
	if j.recorder.writeCount() == writesBefore {
		return err
	}
	// Redis is slow, and the release was queued behind a write to the run history. That write must
	// not make the release fail, so wait once more.
	select {
	case err = <-answer:
	case <-time.After(timeout):
	}
	return err
}

// supervise waits until COMMAND and its descendants have ended. It forwards signals and renewed
// deadlines to the guard, and stops COMMAND if the lock is lost or ctx ends. guardDeadlines
// contains the deadlines that the guard already has.
//
// lost is true if the lock was lost. pastTermDeadline is true if the deadline for SIGTERM had
// already passed at the time of the loss. cancelled is true if ctx ended while the lock was still
// held.
func (j *Job) supervise(ctx context.Context, held Hold, guardDeadlines lockclient.Deadlines, g *guard.Guard, ctl Control) (lost, pastTermDeadline, cancelled bool) {
	poll := time.NewTimer(j.pollInterval(guardDeadlines, false))
	defer poll.Stop()
	lockLost := held.Lost()
	done := ctx.Done()
	var killAt time.Time // set when the lock is lost
	var renewErr error   // the first error of the current series of failed renewals
	for {
		select {
		case <-g.Done():
			return lost, pastTermDeadline, cancelled
		case <-poll.C:
			if d := held.Deadlines(j.Grace); !lost && !d.Hold.Equal(guardDeadlines.Hold) {
				guardDeadlines = d
				g.Extend(d)
			}
			poll.Reset(j.pollInterval(guardDeadlines, lost))
			err := held.RenewErr()
			wasFailing := renewErr != nil
			isFailing := err != nil
			if isFailing != wasFailing {
				if output.IsTerminal(j.Out.Stderr) { // under cron, any output causes a mail
					j.showRenewal(renewErr, err)
				}
				renewErr = err
			}
		case <-done:
			cancelled = !lost
			done = nil
			timeout, _ := j.stopTimeout(stopErrorOf(context.Cause(ctx)))
			g.StopWithin(timeout, ctl.GotSIGTERM != nil && ctl.GotSIGTERM())
		case <-lockLost:
			lost = true
			pastTermDeadline = time.Now().After(guardDeadlines.Term)
			lockLost = nil
			killAt = held.Deadlines(j.Grace).Kill
			g.Stop(killAt)
			poll.Reset(j.pollInterval(guardDeadlines, lost))
		case s := <-ctl.Signals:
			if s == syscall.SIGTERM && j.StopTimeout > 0 {
				g.StopWithin(j.StopTimeout, true)
			} else {
				g.Signal(s.(syscall.Signal))
			}
		case s := <-g.Suspended():
			ctl.Suspend(g, s, func() {
				remaining := time.Until(held.Deadlines(j.Grace).Term)
				j.Out.Note("suspended; the lock %s is lost unless you continue within %s", output.Cell(j.Name), output.FormatDuration(remaining))
			})
		}
		if lost && !time.Now().Before(killAt) {
			g.Kill() // the guard itself may be suspended
			killAt = time.Now().Add(killInterval)
		}
	}
}

// pollInterval returns the time until supervise next checks for a renewal. One process may have
// hundreds of shards, so a shard polls often only when the guard's deadline for SIGTERM is near.
func (j *Job) pollInterval(guardDeadlines lockclient.Deadlines, lost bool) time.Duration {
	shortest := min(max(j.TTL/30, 5*time.Millisecond), 100*time.Millisecond)
	if !j.isShard || lost {
		return shortest
	}
	return max(time.Until(guardDeadlines.Term)/3, shortest)
}

// killInterval is the time between two SIGKILLs while processes of COMMAND remain. It is not
// shorter, because each round scans all processes of the host.
const killInterval = 250 * time.Millisecond
