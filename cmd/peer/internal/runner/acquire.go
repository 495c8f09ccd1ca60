//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

var errWaitTimeout = errors.New("time is up")

// redisReplyTimeout is how long Redis may take to answer, even if --wait is shorter. It leaves room
// for opening a TLS connection to another continent, which takes about one second.
const redisReplyTimeout = 2 * time.Second

// Acquire waits until it gets the lock, a signal asks this process to exit, or --wait has elapsed.
// On success, Redis has already stored the minimum hold time (--at-least), before which the lock is
// not freed. sigs may be nil. The caller must call Close when it is done with the Job.
func (j *Job) Acquire(ctx context.Context, locks Locker, sigs <-chan os.Signal) (Hold, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	j.recorder = locks.history()
	type outcome struct {
		lock Hold
		err  error
	}
	done := make(chan outcome, 1)
	go func() {
		lock, err := locks.acquire(ctx, j)
		if err == nil && j.MinHold > 0 {
			lock, err = j.storeMinHold(ctx, lock)
		}
		done <- outcome{lock, err}
	}()
	var interrupted error
	for interrupted == nil {
		select {
		case o := <-done:
			return o.lock, j.acquireError(o.err)
		case <-ctx.Done():
			interrupted = j.acquireError(context.Cause(ctx))
		case s := <-sigs:
			if handleIdleSignal(s) {
				interrupted = exit.BySignal(s)
			}
		}
	}
	cancel(errors.New("interrupted"))
	leftQueue := make(chan struct{})
	go func() {
		defer close(leftQueue)
		if o := <-done; o.lock != nil { // the lock was granted at the same time
			j.releaseUnused(o.lock)
		}
	}()
	select {
	case <-leftQueue:
	case <-sigs:
	case <-time.After(leaveQueueTimeout):
	}
	return nil, interrupted
}

// storeMinHold stores the minimum hold time (--at-least) of held in Redis. If that fails, or ctx
// ends first, it releases held.
func (j *Job) storeMinHold(ctx context.Context, held Hold) (Hold, error) {
	stored := make(chan error, 1)
	go func() { stored <- held.AtLeast(j.MinHold) }() // returns at the latest when the lock ends
	var err error
	select {
	case err = <-stored:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if err == nil {
		return held, nil
	}
	j.releaseUnused(held)
	code := exit.Unavailable
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok {
		code = exit.CodeOfRedis(u)
	}
	return nil, exit.WithCode(code, fmt.Errorf("%s: COMMAND was not started, because --at-least could not be stored: %w", j.Out.Name, err))
}

// releaseUnused frees a lock under which COMMAND has not run, so that another host can run it.
func (j *Job) releaseUnused(held Hold) {
	if j.MinHold > 0 {
		runWithTimeout(baseReleaseTimeout, func() { _ = held.AtLeast(0) })
	}
	_ = j.release(held)
}

// acquireError converts an error from acquiring the lock to a message with an exit code.
// --exit-on-timeout applies only if the lock is known to be held. It is often 0, so applying it to
// an outage of Redis would make every host skip the job and report success.
func (j *Job) acquireError(err error) error {
	if err == nil {
		return nil
	}
	var held *lockclient.HeldError
	var u *lockclient.UnavailableError
	var slots *lockclient.SlotsError
	var exitErr *exit.Error
	switch {
	case errors.As(err, &exitErr):
		return err
	case errors.As(err, &slots):
		return exit.WithCode(exit.Config, fmt.Errorf("%s: %w: %s", j.Out.Name, slots, lockinfo.SlotsAdvice))
	case errors.As(err, &held) && j.TimeoutExitCode == exit.OK && !output.IsTerminal(j.Out.Stderr):
		return exit.WithCode(exit.OK, nil) // the expected outcome; a message would make cron send a mail
	case errors.As(err, &held) && held.Cause == nil:
		return exit.WithCode(j.TimeoutExitCode, fmt.Errorf("%s: %s is held by %s", j.Out.Name, j.Name, held.Holder))
	case errors.As(err, &held):
		text := fmt.Sprintf("%s: %s was not obtained in %v; held by %s", j.Out.Name, j.Name, j.Wait, held.Holder)
		if held.Position > 0 {
			text += fmt.Sprintf(", %s in line", ordinal(held.Position))
		}
		return exit.WithCode(j.TimeoutExitCode, errors.New(text))
	case errors.As(err, &u):
		return exit.WithCode(exit.CodeOfRedis(u), fmt.Errorf("%s: %w", j.Out.Name, u))
	case errors.Is(err, lockclient.ErrNotReplicated):
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s: %s was released again: %s", j.Out.Name, j.Name, lockinfo.TrimOperation(err)))
	case errors.Is(err, lockclient.ErrBadName), errors.Is(err, lockclient.ErrBadTTL):
		return exit.Usagef("%v", lockinfo.TrimOperation(err))
	}
	return fmt.Errorf("%s: %w", j.Out.Name, err)
}

// showWaiting prints the position in the lock's queue, on a terminal only. It always warns if the
// holder is an outer peer command that runs this process, which is a deadlock.
func (j *Job) showWaiting(name string, position int, holder lockclient.Holder) {
	j.systemd.SetStandby(holder.String())
	if j.runsUnder(name, holder) {
		j.Out.Note("%s is held by the outer command that runs this one, so both may wait for ever: take the lock only once, or use another NAME", output.Cell(name))
		return
	}
	if j.isShard || !output.IsTerminal(j.Out.Stderr) {
		return
	}
	j.Out.Note("%s is held by %s; %s in line", output.Cell(name), output.Cell(holder.String()), ordinal(position))
}

// runsUnder reports whether this process descends from the COMMAND that holder runs under the lock.
// Such a process inherits the lock's name and fence (fencing token) in its environment. The name
// alone is no proof, because a daemon may have inherited it from an earlier grant, so the fence
// must match the current grant. The comparison uses the time of the grant, because a fence is that
// time in µs, unless the clock of Redis was set back.
func (j *Job) runsUnder(name string, holder lockclient.Holder) bool {
	return slices.ContainsFunc(j.Environ.EnclosingFences(name), func(fence int64) bool {
		return holder.Since.UnixMilli() == fence/1000
	})
}

// showRetry prints why a lock currently cannot be acquired or renewed or, if why is nil, that Redis
// has recovered. It prints nothing if the job runs one shard of an election, because the candidate
// reports the error once for all shards.
func (j *Job) showRetry(action, name string, why error) {
	j.systemd.SetBlocked(why)
	if j.isShard {
		return
	}
	if why == nil {
		j.Out.Note("Redis works again for %s", output.Cell(name))
		return
	}
	j.Out.Note("cannot %s %s, retrying: %v", action, output.Cell(name), why)
}

// ordinal formats n as "1st", "2nd", "3rd" and so on.
func ordinal(n int) string {
	suffix := "th"
	if n%100 < 11 || n%100 > 13 {
		switch n % 10 {
		case 1:
			suffix = "st"
		case 2:
			suffix = "nd"
		case 3:
			suffix = "rd"
		}
	}
	return fmt.Sprintf("%d%s", n, suffix)
}
