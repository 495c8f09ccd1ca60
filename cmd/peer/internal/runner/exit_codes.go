//go:build unix

package runner

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/hint"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// acquireError converts an error from acquiring the lock name to a message with an exit code.
// --exit-on-timeout applies only if the lock is known to be held. It is often 0, so applying it to
// an outage of Redis would make every host skip the job and report success.
func (s *Spec) acquireError(name string, err error) error {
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
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: %s was released again: %s", s.Out.Name, name, lockinfo.TrimOperation(err)))
	case errors.Is(err, lockclient.ErrBadName), errors.Is(err, lockclient.ErrBadTTL):
		return exit.Usagef("%v", lockinfo.TrimOperation(err))
	}
	return fmt.Errorf("%s: %w", s.Out.Name, err)
}

var errCannotRun = errors.New("cannot be run")

// startError returns the error for a COMMAND that could not be started, with its exit code.
func (s *Spec) startError(err error) error {
	var se *guard.StartError
	if errors.As(err, &se) {
		return exit.WithCode(se.Code, fmt.Errorf("%s: COMMAND %s %w: %w", s.Out.Name, s.Args[0], errCannotRun, se.Err))
	}
	return fmt.Errorf("%s: %w", s.Out.Name, err)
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

// retryable reports whether to try again after err. If ran is true, err comes from running COMMAND,
// and otherwise from waiting for its lock. It returns false for errors that the user must fix, and
// after ^C.
func retryable(err error, ran bool) bool {
	code, _ := exit.CodeOf(err)
	if !ran {
		return code == exit.Unavailable || code == exit.Refused
	}
	cannotRun := errors.Is(err, errCannotRun) && code != exit.LockLost
	return !interruptedAtTerminal(err) && !cannotRun
}

// staysCandidate reports whether `peer elect` continues after err, an error from waiting for a lock or
// from publishing an entry. Apart from a signal, ^C and a leader's COMMAND that exits with 0, only
// these errors end `peer elect --restart`. Each lasts until someone changes a setting or a program:
//
//   - 64: the command line is wrong, or the agent rejects the request as invalid.
//   - 78: the settings or the credentials cannot be loaded when the candidate starts, the agent has no
//     Redis, or other candidates use another number of slots or shards.
//   - 77: the agent refuses to announce the candidate when it starts (see campaign).
//   - 1: the agent rejects the request in another way, as one that is too old to know it does.
//   - 126 and 127: COMMAND has never started, and its file is at fault (see isTransientStartError).
func staysCandidate(err error) bool {
	if retryable(err, false) {
		return true
	}
	if problem, answered := errors.AsType[*api.Problem](err); answered {
		return agentMayRecover(problem)
	}
	code, _ := exit.CodeOf(err)
	_, isUsage := errors.AsType[exit.UsageError](err)
	return code == exit.Failed && !isUsage // the cause is unknown, so it may pass
}

// agentMayRecover reports whether the agent blames its own state for p, rather than the request or its
// settings.
func agentMayRecover(p *api.Problem) bool {
	return p.Status >= http.StatusInternalServerError && p.Kind() != api.KindNoRedis
}

// retryReason describes err, the reason for a retry, for a message to the user.
func (s *Spec) retryReason(err error) string {
	if err == nil {
		return "COMMAND ended with 0"
	}
	if code, byCommand := exit.CodeOf(err); byCommand {
		return fmt.Sprintf("COMMAND ended with %d", code)
	}
	return strings.TrimPrefix(err.Error(), s.Out.Name+": ") // Out.Note adds this prefix itself
}
