//go:build unix

package runner

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/lockclient"
)

// AcquireError converts an error from acquiring the lock name to a message with an exit code.
// --exit-on-timeout applies only if the lock is known to be held. It is often 0, so applying it to
// an outage of Redis would make every host skip the job and report success.
func (s *Spec) AcquireError(name string, err error) error {
	if err == nil {
		return nil
	}
	var held *lockclient.HeldError
	var u *lockclient.UnavailableError
	var slots *lockclient.SlotsError
	var exitErr *exit.Error
	var noAgent *locker.NoAgentError
	switch {
	case errors.As(err, &exitErr):
		return err
	case errors.As(err, &noAgent):
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: %w", s.Out.Name, noAgent))
	case errors.As(err, &slots):
		return exit.WithCode(exit.Config, fmt.Errorf("%s: %w: %s", s.Out.Name, slots, lockinfo.SlotsAdvice))
	case errors.As(err, &held) && s.TimeoutExitCode == exit.OK && !output.IsTerminal(s.Out.Stderr):
		return exit.WithCode(exit.OK, nil) // the expected outcome; a message would make cron send a mail
	case errors.As(err, &held) && held.Holder.Finished:
		return exit.WithCode(s.TimeoutExitCode, fmt.Errorf(
			"%s: COMMAND did not run, because --at-least keeps %s for an earlier run on %s, which has finished; to allow another run now, use %s",
			s.Out.Name, name, held.Holder.Node, hint.Command("peer unlock --force %s", name)))
	case errors.As(err, &held) && held.Cause == nil:
		return exit.WithCode(s.TimeoutExitCode, fmt.Errorf("%s: %s is held by %s", s.Out.Name, name, held.Holder))
	case errors.As(err, &held):
		text := fmt.Sprintf("%s: %s was not obtained in %v; held by %s", s.Out.Name, name, s.Wait, held.Holder)
		if held.Position > 0 {
			text += fmt.Sprintf(", %s in line", ordinal(held.Position))
		}
		return exit.WithCode(s.TimeoutExitCode, errors.New(text))
	case errors.As(err, &u):
		return exit.WithCode(exit.CodeOfRedis(u), fmt.Errorf("%s: %w", s.Out.Name, u))
	case errors.Is(err, lockinfo.ErrGrantLost):
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: %w", s.Out.Name, err))
	case errors.Is(err, lockclient.ErrNotReplicated):
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: %s was released again: %w", s.Out.Name, name, lockinfo.TrimOperation(err)))
	case errors.Is(err, lockclient.ErrBadName), errors.Is(err, lockclient.ErrBadTTL):
		return exit.Usagef("%v", lockinfo.TrimOperation(err))
	}
	return fmt.Errorf("%s: %w", s.Out.Name, err)
}

var (
	errCannotRun    = errors.New("cannot be run") // the system has refused to start COMMAND
	errTooLateToRun = errors.New("cannot be run") // the lock was about to expire
)

// startError returns the error for a COMMAND that could not be started, with its exit code.
func (s *Spec) startError(err error) error {
	var se *guard.StartError
	if !errors.As(err, &se) {
		return fmt.Errorf("%s: %w", s.Out.Name, err)
	}
	why := errCannotRun
	if se.Code == exit.LockLost {
		why = errTooLateToRun
	}
	return exit.WithCode(se.Code, fmt.Errorf("%s: COMMAND %s %w: %w", s.Out.Name, s.Args[0], why, se.Err))
}

// commandError returns the error for a COMMAND that has ended, with its exit code.
func (s *Spec) commandError(res guard.Result, err error) error {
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
		return exit.WithCode(res.Code, fmt.Errorf("%s: %w", s.Out.Name, err))
	case IsTerminating(sig):
		return &exit.Error{Code: res.Code, Signal: sig, FromKeyboard: typed}
	case res.Code == exit.OK && res.Unfinished != "":
		return errors.Join(exit.WithCode(exit.Overran, nil), ErrUnfinished) // showCleanup has the message
	case res.Code != 0:
		return exit.WithCode(res.Code, nil)
	}
	return nil
}

// ErrUnfinished means that COMMAND has exited with status 0, but its background processes had to be stopped.
var ErrUnfinished = errors.New("its background processes did not finish")

// InterruptedAtTerminal reports whether COMMAND ended because of ^C or ^\ at the terminal.
func InterruptedAtTerminal(err error) bool {
	var ec *exit.Error
	return errors.As(err, &ec) && ec.FromKeyboard
}
