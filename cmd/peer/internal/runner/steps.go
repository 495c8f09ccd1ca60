//go:build unix

package runner

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
)

// Steps are what a command adds to an Attempt: its own conditions for a run, and its own record of it.
type Steps interface {
	// Request makes one request for the lock, for which it may call acquire. An outage makes the Attempt call it
	// again. If it fails although acquire has succeeded, the Attempt releases the lock.
	Request(ctx context.Context, locks locker.Locker, acquire func() (locker.Hold, error)) error
	// Unused is called before a lock is released under which COMMAND has not started. report says why, if it has
	// failed to start, and is otherwise nil.
	Unused(report *api.RunReport)
	// Ended is called when COMMAND has ended, before its lock is released.
	Ended(report api.RunReport)
}

// plainSteps add nothing.
type plainSteps struct{}

func (plainSteps) Request(_ context.Context, _ locker.Locker, acquire func() (locker.Hold, error)) error {
	_, err := acquire()
	return err
}

func (plainSteps) Unused(*api.RunReport) {}
func (plainSteps) Ended(api.RunReport)   {}
