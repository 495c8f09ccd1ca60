//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// usualDelay is the time that any request may take, for the start of the process and a connection.
const usualDelay = time.Second

// historyTimeout bounds the look at the history.
const historyTimeout = 5 * time.Second

// errLate is in the errors of refuseRepeat. Asking for the lock again cannot change them.
var errLate = errors.New("COMMAND was not started, because the lock was granted late")

// refuseRepeat is called with the lock held. It returns an error if the lock was free only because
// this request is late: at the end of --wait another run still kept it, by --at-least. If no host has
// run the job, as after an outage of Redis, it may run however late.
func (a *Attempt) refuseRepeat(ctx context.Context, held locker.Hold) error {
	s := a.spec
	if s.WaitForever || s.Began.IsZero() {
		return nil
	}
	elapsed := max(time.Since(s.Began), time.Since(s.Began.Round(0))) // only the wall clock counts a suspension
	late := elapsed - s.Wait
	if late < min(usualDelay, s.MinHold/2) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	missed, err := a.runThatKeptTheLock(ctx, late)
	if missed == nil && err == nil && late >= s.MinHold {
		// Finding no run proves nothing unless runs are recorded.
		err = a.locks.Jobs().ConfirmHistory(ctx, held, a.runKind())
	}
	reason := fmt.Errorf("%s: %w (by %s)", s.Out.Name, errLate, output.FormatDuration(late))
	switch {
	case err != nil && late >= s.MinHold:
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%w, and another host may have run it (%w): choose a --connect-wait below --at-least", reason, err))
	case missed == nil:
		return nil
	case s.TimeoutExitCode == exit.OK && !output.IsTerminal(s.Out.Stderr):
		return &MissedRunError{errors.Join(exit.WithCode(exit.OK, nil), errLate), *missed} // a message would make cron send a mail
	}
	return &MissedRunError{exit.WithCode(s.TimeoutExitCode, fmt.Errorf("%w, and %s has run it meanwhile", reason, missed.Node)), *missed}
}

// A MissedRunError means that the lock was granted so late that it would have repeated Run.
type MissedRunError struct {
	error
	Run api.Run
}

func (e *MissedRunError) Unwrap() error { return e.error }

// releaseLate releases held, which refuseRepeat has refused, and returns the error to end with. A skip is no
// success if the lock stays taken, because all hosts may then skip the next run too.
func (a *Attempt) releaseLate(held locker.Hold, refusal error) error {
	err := a.locks.Release(held) // no minimum hold time is stored yet
	if code, _ := exit.CodeOf(refusal); err == nil || code != exit.OK {
		return refusal
	}
	return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: %w, and it may stay taken until it expires: %s", a.spec.Out.Name, errLate, err.Error()))
}

// runThatKeptTheLock returns a run whose --at-least has ended within the time late before the
// present grant, or nil. It compares only times of the clock of Redis.
func (a *Attempt) runThatKeptTheLock(ctx context.Context, late time.Duration) (*api.Run, error) {
	if a.spec.NoHistory {
		return nil, recorder.ErrNoHistory
	}
	lock, err := a.locks.Inspect(ctx, a.request.Name)
	if err != nil {
		return nil, err
	}
	granted := locker.ToClientHolder(lock.Holder).Since
	runs, err := a.locks.Jobs().Runs(ctx, a.request.Name)
	// A lock that was free much sooner than --at-least allows was released by force, in order to repeat the job.
	wasKeptSince := func(start time.Time) bool {
		freeFor := granted.Sub(start.Add(a.spec.MinHold))
		return -usualDelay < freeFor && freeFor < late
	}
	for _, run := range runs {
		// A run begins a moment after its grant, but its start is recorded late if that report is delayed.
		keptTheLock := wasKeptSince(lockinfo.GrantTime(run.Fence, run.Started)) || wasKeptSince(run.Started)
		if run.Name == a.request.Name && keptTheLock {
			return &run, nil
		}
	}
	return nil, err
}
