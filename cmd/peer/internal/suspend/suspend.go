// Package suspend implements `peer suspend` and `peer resume`. Both check all names before they change one.
package suspend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/retry"
)

// noteAfter spares the user a note about a leader that stops at once. It learns of the suspension within a second.
const noteAfter = 2 * time.Second

var pollBackoff = retry.Backoff{First: 50 * time.Millisecond, Max: 250 * time.Millisecond}

// Agent is the part of *api.Client that this package uses.
type Agent interface {
	Work(ctx context.Context, name string) (api.Work, error)
	Suspension(ctx context.Context, name string) (*api.Suspension, error)
	Suspend(ctx context.Context, name string, r api.SuspendRequest) (api.Suspension, error)
	Resume(ctx context.Context, name string) error
}

// A Request is a call of `peer suspend`.
type Request struct {
	api.SuspendRequest
	Names []string
	Wait  time.Duration // negative for no limit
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
		if refusal := lockinfo.SuspendRefusal(name, work); refusal != nil && !r.Force {
			return exit.WithCode(exit.Negative, fmt.Errorf("nothing was suspended: %w", refusal))
		}
		for _, obstacle := range work.Obstacles {
			r.Note("%s may keep running: %s", name, obstacle)
		}
	}
	r.Force = true // a second refusal would leave only some of the names suspended
	for i, name := range r.Names {
		if _, err := agent.Suspend(ctx, name, r.SuspendRequest); err != nil {
			return partly(err, "suspended", r.Names[:i])
		}
	}
	return r.await(ctx, agent)
}

// partly adds to err which names have changed before it.
func partly(err error, verb string, names []string) error {
	if len(names) == 0 {
		return err
	}
	return fmt.Errorf("only %s could be %s: %w", strings.Join(names, ", "), verb, err)
}

// await waits until nothing runs. It outlasts an outage, after which the work is still suspended.
func (r Request) await(ctx context.Context, agent Agent) error {
	began := time.Now()
	pending := slices.Clone(r.Names)
	noted := ""
	for polls := 0; ; polls++ {
		var obstacles []string
		for _, name := range slices.Clone(pending) {
			obstacle, err := stillRuns(ctx, agent, name)
			switch code, _ := exit.CodeOf(err); {
			case ctx.Err() != nil:
				return context.Cause(ctx)
			case err != nil && code != exit.Unavailable:
				return err
			case err != nil:
				obstacles = append(obstacles, "the agent and Redis, to check "+name)
			case obstacle != "":
				obstacles = append(obstacles, obstacle)
			default:
				pending = slices.DeleteFunc(pending, func(other string) bool { return other == name })
				r.Stopped(name)
			}
		}
		waitsFor := strings.Join(obstacles, "; ")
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

// stillRuns describes the processes that run name, or returns "".
func stillRuns(ctx context.Context, agent Agent, name string) (string, error) {
	work, err := agent.Work(ctx, name)
	if err != nil {
		return "", err
	}
	suspension, err := agent.Suspension(ctx, name)
	switch {
	case err != nil:
		return "", err
	case suspension == nil:
		return "", exit.WithCode(exit.Negative, errors.New("the suspension of "+name+" has ended before its work had stopped"))
	case len(work.Running) == 0:
		return "", nil
	}
	var processes []string
	for _, h := range work.Running {
		processes = append(processes, fmt.Sprintf("%s (pid %d, %s)", h.Node, h.PID, h.Command))
	}
	return name + " to finish on " + describe.ShortList(processes), nil
}

// Resume ends the suspensions of the names, and calls resumed for each.
func Resume(ctx context.Context, agent Agent, names []string, resumed func(name string)) error {
	for _, name := range names {
		suspension, err := agent.Suspension(ctx, name)
		if err != nil {
			return err
		}
		if suspension == nil {
			return fmt.Errorf("nothing was resumed: %w", lockinfo.NotSuspended(name))
		}
	}
	for i, name := range names {
		if err := agent.Resume(ctx, name); err != nil {
			return partly(err, "resumed", names[:i])
		}
		resumed(name)
	}
	return nil
}
