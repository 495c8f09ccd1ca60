//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/app/schedule"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// A rival is the run that a job gives way to.
type rival struct {
	api.LockHolder
	fence     uint64
	isRunning bool
	keptUntil time.Time // when its --at-least ends, if only that still keeps the lock
	isForDue  bool      // it has taken the record of this job's scheduled time

	// These are empty if it has left no record, as under `peer lock` or an older release.
	record   string
	identity string
}

// A job's record follows the grant of its lock by a round trip or two, and cron starts all jobs at once.
const (
	recordPollInterval = 50 * time.Millisecond
	recordDelay        = time.Second
)

// maxRequests bounds how often a job asks for a lock whose holder has gone without running the scheduled time.
const maxRequests = 3

var errOutcomeUnknown = errors.New("the outcome of that run is unknown")

// judgeRefusal returns the result of the count'th refusal of the lock, or nil to ask again. A job's skip is a
// success only if the work is done or under way.
func (a *Attempt) judgeRefusal(ctx context.Context, refusal *lockclient.HeldError, wasInterrupted bool, count int) error {
	if wasInterrupted && a.isOwnAbandonedGrant(ctx, refusal.Holder) {
		return errAbandonedGrant
	}
	if !a.spec.IsJob {
		return refusal
	}
	r, err := a.awaitRival(ctx)
	if err == nil && r != nil {
		err = a.judgeSkip(ctx, r)
	}
	switch {
	case errors.As(err, new(*exit.Error)):
		return err
	case err != nil:
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: COMMAND did not run, because %s is taken, and %w: %w",
			a.spec.Out.Name, a.request.Name, errOutcomeUnknown, lockinfo.TrimOperation(err)))
	case r != nil || !a.spec.runsOncePerTime():
		return refusal
	case count >= maxRequests:
		return a.skipError("%s keeps being taken by other commands", a.request.Name)
	}
	return nil
}

// awaitRival is findRival, but gives a run that has just begun on this host the time to write its record.
func (a *Attempt) awaitRival(ctx context.Context) (*rival, error) {
	giveUpAt := time.Now().Add(recordDelay)
	for {
		r, err := a.findRival(ctx)
		if err != nil || r == nil || r.record != "" || !r.isRunning || time.Now().After(giveUpAt) {
			return r, err
		}
		if isLocal, err := a.isLocal(ctx, r); !isLocal || !retry.Sleep(ctx, recordPollInterval) {
			return r, err
		}
	}
}

// findRival returns the run for the job's scheduled time, or else the holder of its lock, or nil.
func (a *Attempt) findRival(ctx context.Context) (*rival, error) {
	name := a.request.Name
	// The holder is read first, because a run takes its record before it releases the lock.
	holder, err := a.holderOf(ctx, name)
	if err != nil {
		return nil, err
	}
	if due, ok := a.spec.dueTime(); ok {
		r, err := a.readRecord(ctx, recordOfTime(name, due))
		if err != nil {
			return nil, err
		}
		if r != nil {
			holder, err = a.holderOf(ctx, name) // the run may have begun since
			r.isForDue = true
			r.isRunning = holder != nil && holder.Fence == r.fence
			return r, err
		}
	}
	if holder == nil {
		return nil, nil
	}
	r := &rival{LockHolder: holder.LockHolder, fence: holder.Fence, isRunning: !holder.Released}
	if holder.Released {
		r.keptUntil = time.Now().Add(time.Duration(holder.ExpiresInMS) * time.Millisecond)
	}
	records := []string{recordOfFence(name, holder.Fence)}
	if due, ok := a.occurrenceOf(r); ok {
		records = append(records, recordOfTime(name, due))
	}
	for _, record := range records {
		recorded, err := a.readRecord(ctx, record)
		if err != nil {
			return nil, err
		}
		if recorded != nil && recorded.fence == r.fence {
			r.record = record
			r.identity = recorded.identity
			break
		}
	}
	return r, nil
}

// readRecord returns the run that has taken record, or nil.
func (a *Attempt) readRecord(ctx context.Context, record string) (*rival, error) {
	hold, err := a.holderOf(ctx, record)
	if hold == nil {
		return nil, err
	}
	fence, identity, _ := strings.Cut(hold.Command, " ")
	r := &rival{LockHolder: hold.LockHolder, record: record, identity: identity}
	r.fence, _ = strconv.ParseUint(fence, 10, 64)
	return r, nil
}

// occurrenceOf returns the time of this job's cron expression at which r began, if there is an expression.
func (a *Attempt) occurrenceOf(r *rival) (schedule.Occurrence, bool) {
	if r.Since == nil {
		return schedule.Occurrence{}, false
	}
	return a.spec.Expect.OccurrenceAt(*r.Since)
}

func (a *Attempt) isLocal(ctx context.Context, r *rival) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	node, err := a.locks.Node(ctx)
	return err == nil && node == r.Node, err
}

// judgeSkip returns the result of giving way to r. It is nil for an ordinary refusal of the lock.
func (a *Attempt) judgeSkip(ctx context.Context, r *rival) error {
	if err := a.checkSameJob(ctx, r); err != nil {
		return err
	}
	if due, ok := a.occurrenceOf(r); ok && r.keptUntil.After(due.Next) {
		return a.skipError("the --at-least of a finished run on %s keeps %s beyond the scheduled time %s; leave --at-least out, and free the lock with %s",
			r.Node, a.request.Name, due.Next.Format(scheduledTimeLayout), hint.Command("peer unlock --force %s", a.request.Name))
	}
	if !r.isRunning {
		if err := a.checkSucceeded(ctx, r); err != nil {
			return err
		}
	}
	if r.isForDue {
		return a.alreadyRun(r.Node)
	}
	return nil
}

const scheduledTimeLayout = "2006-01-02 15:04 MST"

// checkSameJob returns an error if r is another job of this host. Across hosts, users and arguments may differ.
func (a *Attempt) checkSameJob(ctx context.Context, r *rival) error {
	isSame := r.identity == a.spec.identity()
	if r.record == "" {
		isSame = r.Command == a.request.Command
	}
	if isSame {
		return nil
	}
	if isLocal, err := a.isLocal(ctx, r); !isLocal {
		return err
	}
	other := "another command"
	if uid, _, _ := strings.Cut(r.identity, " "); r.record != "" && uid != strconv.Itoa(os.Getuid()) {
		other = "another user (uid " + output.Cell(uid) + ")"
	}
	fix := "give each job its own name"
	if !r.isRunning {
		fix += "; that run has ended, so " + a.howToRepeat()
	}
	return a.skipError("%s on this host has taken the name %s; %s", other, a.request.Name, fix)
}

// checkSucceeded returns an error unless r, which has ended, has succeeded. A run without a record is trusted
// unless the history shows its failure.
func (a *Attempt) checkSucceeded(ctx context.Context, r *rival) error {
	if r.record != "" {
		if success, err := a.holderOf(ctx, recordOfSuccess(r.record)); success != nil || err != nil {
			return err
		}
	}
	run := a.findRun(ctx, func(run api.Run) bool { return run.Fence == r.fence })
	switch {
	case run != nil && run.Ended != nil && !hasFailed(*run):
		return nil
	case r.record == "" && (run == nil || run.Ended == nil):
		return nil
	}
	return a.failedRunError(r.Node, run)
}

// skipByHistory returns the result of the skip if the history has a run since due, and otherwise nil. It is for a
// time whose record may have expired, as that of a monthly job.
func (a *Attempt) skipByHistory(ctx context.Context, due schedule.Occurrence) error {
	run := a.findRun(ctx, func(run api.Run) bool {
		o, _ := a.spec.Expect.OccurrenceAt(run.Started)
		return o.Time.Equal(due.Time)
	})
	switch {
	case run == nil:
		return nil
	case hasFailed(*run):
		return a.failedRunError(run.Node, run)
	}
	return a.alreadyRun(run.Node)
}

// findRun returns the job's newest run that matches, or nil if there is none or the history cannot be read.
func (a *Attempt) findRun(ctx context.Context, matches func(api.Run) bool) *api.Run {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	runs, _ := a.locks.Runs(ctx, a.request.Name)
	i := slices.IndexFunc(runs, func(run api.Run) bool { return run.Name == a.request.Name && matches(run) })
	if i < 0 {
		return nil
	}
	return &runs[i]
}

// hasFailed reports whether run is known to have failed or been cut off. A run that was asked to stop has a
// reason, whatever its exit status.
func hasFailed(run api.Run) bool {
	return run.Ended != nil && (run.ExitCode == nil || *run.ExitCode != 0 || run.Reason != "")
}

// alreadyRun returns the result of an ordinary skip of a scheduled time.
func (a *Attempt) alreadyRun(node string) error {
	if !output.IsTerminal(a.spec.Out.Stderr) {
		return exit.WithCode(exit.OK, nil) // a message would make cron send a mail
	}
	due, _ := a.spec.dueTime()
	return exit.WithCode(exit.OK, fmt.Errorf("%s: COMMAND did not run, because %s has taken the run of %s; %s",
		a.spec.Out.Name, node, due.Time.Format(scheduledTimeLayout), a.howToRepeat()))
}

// failedRunError returns the error for giving way to a run on node that has not succeeded. run may be nil.
func (a *Attempt) failedRunError(node string, run *api.Run) error {
	how := "has failed or was cut off"
	switch {
	case run != nil && run.Reason != "":
		how = "was cut off (" + run.Reason + ")"
	case run != nil && run.ExitCode != nil:
		how = fmt.Sprint("ended with status ", *run.ExitCode)
	}
	return a.skipError("the run of %s on %s %s, and no host repeats it; %s", a.request.Name, node, how, a.howToRepeat())
}

func (a *Attempt) howToRepeat() string {
	if a.spec.runsOncePerTime() {
		return "to run it now, use " + hint.Command("peer lock %s -- COMMAND", a.request.Name)
	}
	return "to allow another run now, use " + hint.Command("peer unlock --force %s", a.request.Name)
}

// skipError returns the error for a skip that is not a success. The format completes "because".
func (a *Attempt) skipError(format string, args ...any) error {
	return exit.WithCode(exit.Timeout, fmt.Errorf("%s: COMMAND did not run, because %s", a.spec.Out.Name, fmt.Sprintf(format, args...)))
}
