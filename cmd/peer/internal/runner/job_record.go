//go:build unix

package runner

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/app/schedule"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// A run of `peer job` leaves records for the hosts that skip it. A record is a lock that a minimum hold time
// keeps in Redis, so it works without the history and through any agent, and does not block the job's own lock.
//
//	NAME/.run/KEY      taken before COMMAND starts; its holder's command is "FENCE UID DIGEST"
//	NAME/.run/KEY/ok   taken after COMMAND has succeeded, before NAME is released
//
// FENCE is that of NAME, and DIGEST stands for COMMAND's arguments. KEY is the scheduled time in UTC, and
// whoever takes that record runs the job. With --at-least, KEY is FENCE, and the job runs even without a record.

const (
	// recordTimeout bounds reading or writing a record that the job can do without.
	recordTimeout = 2 * time.Second
	// maxClockLag is how long a record outlasts the next scheduled time, for hosts whose clocks are behind.
	maxClockLag = 10 * time.Minute
)

// A jobRecord is the first record of this process's run. It is held until the run ends.
type jobRecord struct {
	hold      locker.Hold
	keptUntil time.Time
	due       time.Time // zero with --at-least
}

func recordOfTime(name string, due schedule.Occurrence) string {
	return lockinfo.JobRecord(name, due.Time.UTC().Format("20060102T1504Z"))
}

func recordOfFence(name string, fence uint64) string {
	return lockinfo.JobRecord(name, strconv.FormatUint(fence, 10))
}

func recordOfSuccess(record string) string { return record + "/ok" }

// runsOncePerTime reports whether the job runs once for each time of its cron expression.
func (s *Spec) runsOncePerTime() bool { return s.IsJob && s.MinHold == 0 }

// dueTime returns the scheduled time for which the job starts, if runsOncePerTime. A start that is delayed
// until the next time counts for that one.
func (s *Spec) dueTime() (due schedule.Occurrence, ok bool) {
	if !s.runsOncePerTime() {
		return due, false
	}
	due, ok = s.Expect.OccurrenceAt(s.Began)
	if ok && !time.Now().Before(due.Next) {
		return s.Expect.OccurrenceAt(time.Now())
	}
	return due, ok
}

// identity tells this job from another one with its name. The digest is too short to confirm a guessed password.
func (s *Spec) identity() string {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q", s.Args))
	return fmt.Sprintf("%d %x", os.Getuid(), digest[:3])
}

// acquireFor makes one request for the lock, and for the record of due. If due has had its run, it returns a
// *lockclient.HeldError, or the result of the skip.
func (a *Attempt) acquireFor(ctx context.Context, due schedule.Occurrence, w *lockWait) (locker.Hold, error) {
	name := recordOfTime(a.request.Name, due)
	// Looking first keeps a late host from blocking the lock, however briefly. The request below reports any outage.
	if earlier, _ := a.holderOf(ctx, name); earlier != nil {
		return nil, &lockclient.HeldError{Name: name, Holder: locker.ToClientHolder(&earlier.LockHolder)}
	}
	if time.Since(due.Time) > lockclient.MaxAtLeast {
		if err := a.skipByHistory(ctx, due); err != nil {
			return nil, err
		}
	}
	held, err := a.locks.Acquire(ctx, w.nextRequest(), w)
	if err != nil {
		return nil, err
	}
	a.record, err = a.takeRecord(ctx, name, a.recordText(held), due.Next.Add(maxClockLag))
	if err != nil {
		a.releaseUnused(held)
		return nil, err
	}
	a.record.due = due.Time
	return held, nil
}

// recordStart takes the record of a run with --at-least, if it can.
func (a *Attempt) recordStart(ctx context.Context, held locker.Hold) {
	ctx, cancel := context.WithTimeout(ctx, min(recordTimeout, a.spec.TTL/10))
	defer cancel()
	a.record, _ = a.takeRecord(ctx, recordOfFence(a.request.Name, held.Fence()), a.recordText(held), time.Now().Add(a.spec.MinHold))
}

func (a *Attempt) recordText(held locker.Hold) string {
	return fmt.Sprint(held.Fence(), " ", a.spec.identity())
}

// recordEnd records a success, and lets go of the run's records. If that fails, hosts that skip the run
// must rely on the history.
func (a *Attempt) recordEnd(ctx context.Context, report api.RunReport) {
	record := a.record
	if record == nil {
		return
	}
	a.record = nil
	isSuccess := report.Outcome == api.RunExited && report.ExitCode == 0 && report.Reason == ""
	retry.WaitAtMost(recordTimeout, func() {
		defer a.locks.Release(record.hold)
		if !isSuccess || time.Now().After(record.keptUntil) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		if success, err := a.takeRecord(ctx, recordOfSuccess(record.hold.Name()), "", record.keptUntil); err == nil {
			_ = a.locks.Release(success.hold)
		}
	})
}

// takeRecord acquires the lock name without waiting, and has Redis keep it until keepUntil, or for as long as it can.
func (a *Attempt) takeRecord(ctx context.Context, name, text string, keepUntil time.Time) (*jobRecord, error) {
	keep := min(max(time.Until(keepUntil), 0), lockclient.MaxAtLeast)
	hold, err := a.locks.Acquire(ctx, locker.Request{Name: name, TTL: a.request.TTL, Command: text, Node: a.request.Node}, noObserver{})
	if err != nil {
		return nil, err
	}
	if err := keepAtLeast(ctx, hold, keep); err != nil {
		a.withdraw(hold)
		return nil, a.spec.notStoredError(err)
	}
	return &jobRecord{hold: hold, keptUntil: time.Now().Add(keep)}, nil
}

// holderOf returns the hold on the lock name, or nil if the lock is free.
func (a *Attempt) holderOf(ctx context.Context, name string) (*api.LockHold, error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	lock, err := a.locks.Inspect(ctx, name)
	if err != nil || len(lock.Holds()) == 0 {
		return nil, err
	}
	return &lock.Holds()[0], nil
}

// A noObserver ignores the progress of a request that does not wait.
type noObserver struct{}

func (noObserver) Waiting(int, lockclient.Holder) {}
func (noObserver) NearFront(locker.Tie)           {}
func (noObserver) TieBroken()                     {}
func (noObserver) Retrying(error)                 {}
func (noObserver) AgentEnded(string, error)       {}
