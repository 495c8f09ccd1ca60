// Package suspend implements `peer suspend` and `peer resume`. Both check all names before they change one.
package suspend

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/base/retry"
)

// noteAfter spares the user a note about a leader that stops at once. It learns of the suspension within a second.
const noteAfter = 2 * time.Second

var pollBackoff = retry.Backoff{First: 50 * time.Millisecond, Max: 250 * time.Millisecond}

// Agent is the part of *api.Client that this package uses.
type Agent interface {
	Work(ctx context.Context, name string) (api.Work, error)
	// Suspensions also makes the agent store them in its data dir.
	Suspensions(ctx context.Context) (api.Suspensions, error)
	Suspend(ctx context.Context, name string, r api.SuspendRequest) (api.Suspension, error)
	Resume(ctx context.Context, name string) error
}

// A Request is a call of `peer suspend`.
type Request struct {
	api.SuspendRequest
	Names []string
	// KeepsOpenEnded leaves a suspension without an end as it is, so that a passing maintenance gives it none.
	KeepsOpenEnded bool
	Wait           time.Duration // negative for no limit
	// Note shows a message about the progress, and Stopped reports that nothing runs under a name any more.
	Note    func(format string, args ...any)
	Stopped func(name string)
}

// Suspend suspends the names, and returns nil once none of them runs.
func Suspend(ctx context.Context, agent Agent, r Request) error {
	for _, name := range r.Names {
		work, err := agent.Work(ctx, name)
		if err != nil {
			return err
		}
		if refusal := jobs.SuspendRefusal(name, work); refusal != nil && !r.Force {
			return exit.WithCode(exit.Negative, fmt.Errorf("nothing was suspended: %w", refusal))
		}
		for _, obstacle := range work.Obstacles {
			r.Note("%s may keep running: %s", name, obstacle)
		}
	}
	r.Force = true // a second refusal would leave only some of the names suspended
	before, err := suspensionsByName(ctx, agent)
	if err != nil {
		return err
	}
	for i, name := range r.Names {
		if old, isSuspended := before[name]; isSuspended && old.Until == nil && r.KeepsOpenEnded {
			r.Note("%s is already suspended until it is resumed", name)
			continue
		}
		if _, err := agent.Suspend(ctx, name, r.SuspendRequest); err != nil {
			return partly(err, "suspended", r.Names[:i])
		}
	}
	return r.await(ctx, agent)
}

func suspensionsByName(ctx context.Context, agent Agent) (map[string]api.Suspension, error) {
	list, err := agent.Suspensions(ctx)
	byName := map[string]api.Suspension{}
	for _, s := range list.Suspensions {
		byName[s.Name] = s
	}
	return byName, err
}

// partly adds to err which names have changed before it.
func partly(err error, verb string, names []string) error {
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("only %s could be %s: %w", describe.ShortList(names), verb, err)
}

// await waits until nothing runs. It outlasts an outage, after which the work is still suspended.
func (r Request) await(ctx context.Context, agent Agent) error {
	began := time.Now()
	pending := r.Names
	noted := ""
	for polls := 0; ; polls++ {
		running, err := whatRuns(ctx, agent, pending)
		var waitsFor string
		switch code, _ := exit.CodeOf(err); {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil && code != exit.Unavailable:
			return err
		case err != nil:
			waitsFor = "the agent and Redis, to check " + describe.ShortList(pending)
		default:
			pending, waitsFor = r.reportStopped(pending, running)
		}
		switch waited := time.Since(began); {
		case len(pending) == 0:
			return nil
		case r.Wait >= 0 && waited >= r.Wait:
			return exit.WithCode(exit.Timeout, fmt.Errorf("the suspension stays, but --wait has run out while waiting for %s", waitsFor))
		case waited >= noteAfter && waitsFor != noted:
			noted = waitsFor
			r.Note("waiting for %s", waitsFor)
		}
		if !retry.Sleep(ctx, pollBackoff.Delay(polls)) {
			return context.Cause(ctx)
		}
	}
}

// reportStopped reports the pending names under which nothing runs. It returns the others, and describes their processes.
func (r Request) reportStopped(pending []string, running map[string][]api.LockHolder) (left []string, waitsFor string) {
	var obstacles []string
	for _, name := range pending {
		if len(running[name]) == 0 {
			r.Stopped(name)
			continue
		}
		var processes []string
		for _, h := range running[name] {
			processes = append(processes, fmt.Sprintf("%s (pid %d, %s)", h.Node, h.PID, h.Command))
		}
		left = append(left, name)
		obstacles = append(obstacles, name+" to finish on "+describe.ShortList(processes))
	}
	return left, strings.Join(obstacles, "; ")
}

// whatRuns returns the processes that run each name. It fails if one of the names is no longer suspended.
func whatRuns(ctx context.Context, agent Agent, names []string) (map[string][]api.LockHolder, error) {
	running := map[string][]api.LockHolder{}
	for _, name := range names {
		work, err := agent.Work(ctx, name)
		if err != nil {
			return nil, err
		}
		running[name] = work.Running
	}
	suspensions, err := suspensionsByName(ctx, agent)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if _, isSuspended := suspensions[name]; !isSuspended {
			return nil, exit.WithCode(exit.Negative, errors.New("the suspension of "+name+" has ended before its work had stopped"))
		}
	}
	return running, nil
}

// A Resumption is a call of `peer resume`.
type Resumption struct {
	Names   []string // none for every suspension
	Note    func(format string, args ...any)
	Resumed func(name string)
}

// Resume ends the suspensions of the names. It notes the jobs that have skipped a time and the known names that have no
// suspension, and refuses unknown names.
func Resume(ctx context.Context, agent Agent, r Resumption) error {
	suspensions, err := suspensionsByName(ctx, agent)
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(suspensions))
	if len(r.Names) > 0 {
		if names, err = r.suspendedNames(ctx, agent, suspensions); err != nil {
			return err
		}
	} else if len(names) == 0 {
		r.Note("nothing is suspended")
	}
	for i, name := range names {
		err := agent.Resume(ctx, name)
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Kind() == api.KindNoLock { // it has ended meanwhile
			err = nil
		}
		if err != nil {
			return partly(err, "resumed", names[:i])
		}
		r.Resumed(name)
		if skipped := suspensions[name].Skipped; !skipped.IsZero() {
			r.Note("%s has skipped a scheduled time, most recently at %s; peer does not make that up, so run the job with --now if you need that run",
				name, skipped.Local().Format("2006-01-02 15:04 MST"))
		}
	}
	return nil
}

func (r Resumption) suspendedNames(ctx context.Context, agent Agent, suspensions map[string]api.Suspension) (names []string, err error) {
	for _, name := range r.Names {
		if _, isSuspended := suspensions[name]; isSuspended {
			names = append(names, name)
			continue
		}
		work, err := agent.Work(ctx, name)
		if err != nil {
			return nil, err
		}
		if !work.Known {
			return nil, exit.WithCode(exit.Negative,
				fmt.Errorf("nothing was resumed: %q is not a known job or election; `peer status` lists the suspensions", name))
		}
		r.Note("%s is not suspended", name)
	}
	return names, nil
}
