package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	pollInterval = 500 * time.Millisecond
	// repeatInterval gives a change time to show in the reports. A Sentinel pings once a second.
	repeatInterval = 5 * time.Second
	// maxFailures is how many failures in a row end a command. A change of Redis's addresses resets the new
	// connections of other runs, and can itself fail at the moment when Redis forks.
	maxFailures = 3
)

// A run is the progress of one command.
type run struct {
	*admin
	result         Result
	deadline       time.Time
	lastMade       map[string]time.Time // by server and summary of the change
	changeWarnings []string
}

// A finalError is a failure that another attempt would hide, or make worse.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// reconcile carries out plans until one has nothing left to do.
func (a *admin) reconcile(ctx context.Context, nextPlan func(done []Change) plan) (Result, error) {
	r := run{admin: a, result: Result{Changes: []Change{}}, deadline: time.Now().Add(a.cfg.Wait), lastMade: map[string]time.Time{}}
	var lastWait waitError
	failures := 0
	for {
		p := nextPlan(r.result.Changes)
		if ctx.Err() != nil {
			return r.result, context.Cause(ctx)
		}
		r.result.Primary = p.primary
		if a.cfg.DryRun {
			return r.preview(p)
		}
		isDone, err := r.step(ctx, p)
		r.result.Warnings = slices.Concat(r.changeWarnings, p.warnings)
		wait, isWait := errors.AsType[waitError](err)
		_, isFinal := errors.AsType[finalError](err)
		switch {
		case isDone || isFinal:
			return r.result, err
		case err == nil:
			failures = 0
			continue
		case !isWait:
			failures++
			if failures >= maxFailures {
				return r.result, err
			}
		case !time.Now().Before(r.deadline):
			return r.result, exit.WithCode(exit.Timeout, fmt.Errorf("gave up after %v (--wait): %s", a.cfg.Wait, wait))
		default:
			failures = 0
			if wait != lastWait {
				a.cfg.OnWait(string(wait))
			}
			lastWait = wait
		}
		retry.Sleep(ctx, pollInterval)
	}
}

// preview ends a dry run.
func (r *run) preview(p plan) (Result, error) {
	for _, c := range p.changes {
		r.record(c.Change)
	}
	r.result.Waiting = p.wait
	r.result.Warnings = p.warnings
	return r.result, p.err
}

// step does the first thing that p asks for.
func (r *run) step(ctx context.Context, p plan) (isDone bool, err error) {
	switch {
	case p.err != nil:
		code, _ := exit.CodeOf(p.err)
		return code != exit.Unavailable, p.err
	case len(p.changes) > 0:
		return false, r.makeChange(ctx, p.changes[0])
	case p.wait != "":
		return false, waitError(p.wait)
	}
	for _, n := range p.mustSave {
		if err := r.sendChange(ctx, plannedChange{Server: n.label, target: n}); err != nil {
			return false, err
		}
		if n.hidesFailedSaves() && n.statConfig() == nil {
			r.changeWarnings = append(r.changeWarnings, n.label+" does not report whether it has saved its settings: check its log, or upgrade it to Redis 7")
		}
	}
	return true, nil
}

// makeChange makes the change c, unless it has just done so.
func (r *run) makeChange(ctx context.Context, c plannedChange) error {
	id := c.Server + ": " + c.Summary
	previous, isRepeat := r.lastMade[id]
	mayRepeat := time.Since(previous) >= repeatInterval && time.Now().Before(r.deadline)
	if isRepeat && !mayRepeat {
		return waitf("the change %q has not taken effect in %s; if this lasts, check its log", c.Summary, c.Server)
	}
	err := r.apply(ctx, c)
	if err == nil || errors.Is(err, errLostWrites) {
		r.lastMade[id] = time.Now()
		r.record(c.Change)
	}
	return err
}

func (r *run) apply(ctx context.Context, c plannedChange) error {
	if c.apply == nil {
		return r.sendChange(ctx, c)
	}
	warnings, err := c.apply(ctx, r.admin)
	r.changeWarnings = append(r.changeWarnings, warnings...)
	if _, isWait := errors.AsType[waitError](err); err == nil || isWait {
		return err
	}
	return finalError{err} // a handover would pause the writes again
}

func (r *run) record(c Change) {
	r.result.Changed = true
	r.result.Changes = append(r.result.Changes, c)
	r.cfg.OnChange(c)
}

// sendChange has the target of c save its settings, and sends the commands of c only if that works.
func (a *admin) sendChange(ctx context.Context, c plannedChange) error {
	rdb, err := a.connect(ctx, c.target.endpoint)
	if err != nil {
		return exit.WithCode(exit.Unavailable, fmt.Errorf("connect to %s: %w", c.Server, err))
	}
	defer rdb.Close()
	save := c.target.saveCommand()
	if err := saveSettings(ctx, rdb, c.target); isReply(err) || errors.Is(err, errNotRewritten) {
		return refusef("%s cannot save its settings (%w): start it with a configuration file, in a directory that it may write to", c.Server, err)
	} else if err != nil {
		return exit.WithCode(exit.Unavailable, fmt.Errorf("%s does not respond (%w): check its log, and run this command again", c.Server, err))
	}
	replies, err := sendAll(ctx, rdb, c.commands)
	for _, reply := range replies {
		if slices.Equal(reply.Args(), save) && isReply(reply.Err()) { // the next report would show the change as made
			return finalError{refusef("%s has not saved the change %q (%w): check its disk, and then run `%s %s` on it",
				c.Server, c.Summary, reply.Err(), save[0], save[1])}
		}
	}
	doneByAnotherRun := redis.HasErrorPrefix(err, "Duplicate") || redis.HasErrorPrefix(err, "No such master")
	if err == nil || doneByAnotherRun {
		return nil
	}
	if redis.HasErrorPrefix(err, "unknown command") { // this error quotes the arguments, which may include a password
		return fmt.Errorf("%s: failed to %s: a command is disabled; remove rename-command from its configuration", c.Server, c.Summary)
	}
	return fmt.Errorf("%s: failed to %s: %w; check its log, and run this command again", c.Server, c.Summary, err)
}

// isReply reports whether err is a server's reply, as opposed to a failure of the connection.
func isReply(err error) bool {
	_, ok := errors.AsType[redis.Error](err)
	return ok
}

// send sends commands in one write, and returns the first error.
func send(ctx context.Context, rdb *redis.Client, commands ...command) error {
	_, err := sendAll(ctx, rdb, commands)
	return err
}

// sendAll is send that also returns each command's result.
func sendAll(ctx context.Context, rdb *redis.Client, commands []command) ([]redis.Cmder, error) {
	pipe := rdb.Pipeline()
	for _, c := range commands {
		pipe.Do(ctx, c...)
	}
	return pipe.Exec(ctx)
}
