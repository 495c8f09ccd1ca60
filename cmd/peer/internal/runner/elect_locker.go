//go:build unix

package runner

import (
	"context"
	"errors"
	"os"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/sdnotify"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/lockclient"
)

// electionLocker implements elector.Locker and elector.Publisher for `peer elect`. Its errors carry
// exit codes.
type electionLocker struct {
	spec     *Spec
	lockers  *locker.Pool
	role     role
	stdin    *os.File       // nil if COMMAND inherits it
	prefixer *prefixer      // nil without --prefix-output
	systemd  *sdnotify.Unit // nil without systemd
}

func (l electionLocker) Acquire(ctx context.Context, name, node string) (elector.Lock, error) {
	locks := l.lockers.Get()
	a := newAttempt(l.spec, locks, attemptOptions{
		lock: name, node: node, role: l.role, systemd: l.systemd,
		streams: streams{stdin: l.stdin, prefixed: l.prefixer.newOutput(name)},
	})
	held, err := a.Acquire(ctx, nil)
	if err != nil {
		a.Close()
		l.lockers.ReopenIfRefused(err, locks)
		locks.Unref()
		return nil, err
	}
	return &electedLock{Hold: held, attempt: a, locks: locks}, nil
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
	err = l.spec.acquireError(l.spec.Name, err)
	l.lockers.ReopenIfRefused(err, locks)
	return err
}

// An electedLock is a held lock, and the attempt that runs under it.
type electedLock struct {
	locker.Hold
	attempt *Attempt
	locks   *locker.Shared
}

// Release releases the lock, unless Attempt.Run has done so. It waits longer than `peer lock` does,
// because a dropped release leaves the election without a leader until the lock expires.
func (l *electedLock) Release(context.Context) error {
	defer l.locks.Unref()
	defer l.attempt.Close()
	err := l.locks.Release(l.Hold)
	locker.AwaitRelease(l.Hold)
	return err
}
