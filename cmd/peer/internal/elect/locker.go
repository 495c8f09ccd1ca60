//go:build unix

package elect

import (
	"context"
	"errors"
	"os"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/cmd/peer/internal/sdnotify"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/lockclient"
)

// electionLocker implements elector.Locker and elector.Publisher for `peer elect`. Its errors carry
// exit codes.
type electionLocker struct {
	spec     *runner.Spec
	lockers  *locker.Pool
	stdin    *os.File       // nil if COMMAND inherits it
	prefixer *prefixer      // nil without --prefix-output
	systemd  *sdnotify.Unit // nil without systemd
}

func (l electionLocker) Acquire(ctx context.Context, name, node string) (elector.Lock, error) {
	locks := l.lockers.Get()
	prefixed := l.prefixer.newOutput(name)
	streams := runner.Streams{Stdin: l.stdin}
	if prefixed != nil {
		streams.OpenOutput = prefixed.open
	}
	a := runner.NewAttempt(l.spec, locks, runner.AttemptOptions{Lock: name, Node: node, Systemd: l.systemd, Streams: streams})
	held, err := a.Acquire(ctx, nil)
	if err != nil {
		a.Close()
		prefixed.shutdown()
		l.lockers.ReopenIfRefused(err, locks)
		locks.Unref()
		return nil, err
	}
	return &electedLock{Hold: held, attempt: a, output: prefixed, locks: locks}, nil
}

func (l electionLocker) Inspect(ctx context.Context, name string) (api.Lock, error) {
	locks := l.lockers.Get()
	defer locks.Unref()
	lock, err := locks.Inspect(ctx, name)
	if err != nil {
		return lock, l.handleError(err, locks)
	}
	return lock, nil
}

// suspension is the function of elector.Config.
func (l electionLocker) suspension(ctx context.Context, name string) (*api.Suspension, error) {
	locks := l.lockers.Get()
	defer locks.Unref()
	suspension, err := locks.Jobs().Suspension(ctx, name)
	if err != nil {
		return nil, l.handleError(err, locks)
	}
	return suspension, nil
}

func (l electionLocker) Publish(ctx context.Context, name, node, text string, slots int) (elector.Lock, error) {
	locks := l.lockers.Get()
	entry, err := locks.Publish(ctx, name, node, text, slots)
	if err != nil {
		defer locks.Unref()
		if errors.Is(err, elector.ErrSlotsDiffer) {
			return nil, err
		}
		return nil, l.handleError(err, locks)
	}
	return locks.KeepFor(entry), nil
}

// handleError adds an exit code to an error of locks. If access was refused, it also has the pool
// open a new Locker, in case the password has changed.
func (l electionLocker) handleError(err error, locks *locker.Shared) error {
	if errors.Is(err, lockclient.ErrHeld) { // see staysCandidate
		return err
	}
	err = l.spec.AcquireError(l.spec.Name, err)
	l.lockers.ReopenIfRefused(err, locks)
	return err
}

// An electedLock is a held lock, and the attempt that runs under it.
type electedLock struct {
	locker.Hold
	attempt *runner.Attempt
	output  *prefixedOutput // nil without --prefix-output
	locks   *locker.Shared
}

// Release releases the lock, unless Attempt.Run has done so. It waits longer than `peer lock` does,
// because a dropped release leaves the election without a leader until the lock expires.
func (l *electedLock) Release(context.Context) error {
	defer l.locks.Unref()
	defer l.output.shutdown()
	defer l.attempt.Close()
	err := l.locks.Release(l.Hold)
	locker.AwaitRelease(l.Hold)
	return err
}

// staysCandidate reports whether `peer elect` continues after err, an error from waiting for a lock or
// from publishing an entry. Apart from a signal and ^C, only these errors end `peer elect --restart`.
// Each lasts until someone changes a setting or a program:
//
//   - 64: the command line is wrong, or the agent rejects the request as invalid.
//   - 78: the settings or the credentials cannot be loaded when the candidate starts, the agent has no
//     Redis, or other candidates use another number of slots or shards.
//   - 77: the agent refuses to announce the candidate when it starts (see campaign).
//   - 1: the agent rejects the request in another way.
//   - 126 and 127: COMMAND has never started, and its file is at fault (see isTransientStartError).
func staysCandidate(err error) bool {
	if runner.Retryable(err, false) || errors.Is(err, lockclient.ErrHeld) { // a lock that candidates share may be held exclusively
		return true
	}
	if problem, answered := errors.AsType[*api.Problem](err); answered {
		return runner.AgentMayRecover(problem)
	}
	isDiagnosed := errors.As(err, new(*exit.Error)) || errors.As(err, new(exit.UsageError))
	return !isDiagnosed // an unknown cause may pass
}
