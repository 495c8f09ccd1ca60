// Package drain implements the waits of `peer drain`: for another instance of a service, for the work on
// this host to stop, and for Redis to do without this host.
//
// It watches locks rather than the list of owners, because an owner stops announcing itself before it stops
// its COMMAND, but releases its lock only afterwards. decide.go has the rules, without any I/O.
package drain

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// pollInterval is the time between two queries for running work.
	pollInterval = 500 * time.Millisecond
	// queryTimeout bounds each query of a wait. A scan of Redis may also use the rest of --wait.
	queryTimeout = 5 * time.Second
	// briefTimeout bounds a query that the drain can do without.
	briefTimeout = time.Second
	// quietTime is how long a wait with a limit prints nothing without a terminal, where output may cause a mail.
	quietTime = 2 * time.Second
	// selfWaitHintDelay is how long a drain waits for plain work before it suggests that it may be waiting for itself.
	selfWaitHintDelay = 10 * time.Second
)

// Config describes one run of `peer drain`.
type Config struct {
	Service  string // drain only this service or instance
	Reason   string
	Wait     time.Duration
	HasLimit bool   // Wait is a timeout; otherwise the waits have none
	Under    string // the name of the lock that this process runs under, if any

	Agent     *api.Client
	ListLocks func(context.Context) ([]api.Lock, error) // scans Redis
	// Set asks the agent for the drain, and shows its response.
	Set func(context.Context, api.DrainRequest) (api.Drain, error)
	Out *output.Printer
}

// A Waiter drains the host once, and waits.
type Waiter struct {
	cfg   Config
	began time.Time
	drain api.Drain // zero until the drain is set
	seen  *observations
}

// New returns a Waiter whose time limit begins now.
func New(cfg Config) *Waiter { return &Waiter{cfg: cfg, began: time.Now()} }

func (w *Waiter) set(ctx context.Context, untilReboot bool) (err error) {
	w.drain, err = w.cfg.Set(ctx, api.DrainRequest{Draining: true, Reason: w.cfg.Reason, UntilReboot: untilReboot})
	w.seen = newObservations(w.drain.Node, w.drain.Service)
	return err
}

// AndSleep drains, sleeps for Config.Wait, and then names the work that still runs.
func (w *Waiter) AndSleep(ctx context.Context) error {
	if err := w.set(ctx, false); err != nil || w.cfg.Wait == 0 {
		return err
	}
	if !retry.Sleep(ctx, w.cfg.Wait) {
		return ctx.Err()
	}
	if v, err := w.survey(ctx, briefTimeout); err == nil && len(v.running) > 0 {
		w.cfg.Out.Note("still running on %s: %s; use --until-stopped to wait until that work has stopped", w.drain.Node, describe(v.running))
	}
	return nil
}

// UntilStopped drains as soon as that leaves every service an instance, and returns when no work runs any more.
func (w *Waiter) UntilStopped(ctx context.Context) error { return w.untilStopped(ctx, false) }

func (w *Waiter) untilStopped(ctx context.Context, untilReboot bool) error {
	err := w.poll(ctx, "nothing was drained; bring another instance back first, or use `peer drain` without waiting", func() (string, error) {
		names, err := w.lastInstances(ctx)
		if len(names) == 0 {
			return "", err
		}
		return "this host has the last instance in rotation of " + output.JoinTruncated(names) + ", and the others are drained or unhealthy", nil
	})
	if err != nil {
		return err
	}
	if err := w.set(ctx, untilReboot); err != nil {
		return err
	}
	advice := "`peer locks` shows the holders; a leader or shard stops only when a better candidate is waiting: see `peer shards`"
	if !w.drain.UntilReboot {
		advice = "the drain stays in effect; " + advice
	}
	var v verdict
	hintAt := time.Now().Add(selfWaitHintDelay)
	showHint := sync.OnceFunc(func() {
		w.cfg.Out.Note("if this drain is part of a command that holds one of these locks, it waits for itself: run it with PEER_LOCK_NAME=NAME")
	})
	err = w.poll(ctx, advice, func() (string, error) {
		var err error
		if v.running = w.stillRunning(ctx, v.running); len(v.running) == 0 {
			v, err = w.survey(ctx, max(w.timeLeft(), queryTimeout))
		}
		switch {
		case err != nil: // the agent or Redis may return
			return fmt.Sprintf("cannot tell what still runs on %s: %v", w.drain.Node, err), nil
		case len(v.running) > 0:
			if time.Now().After(hintAt) && w.seen.awaitsUnelected(v) {
				showHint()
			}
			return fmt.Sprintf("still running on %s: %s", w.drain.Node, describe(v.running)), nil
		}
		return "", nil
	})
	if err == nil && len(v.ignored) > 0 {
		w.cfg.Out.Note("%s still holds %s: a drain does not wait for later holders, or for a leader that has no standby, has no agent or ignores drains",
			w.drain.Node, output.JoinTruncated(v.ignored))
	}
	return err
}

// timeLeft returns what is left of --wait.
func (w *Waiter) timeLeft() time.Duration {
	if !w.cfg.HasLimit {
		return math.MaxInt64 / 2 // callers add it to the time
	}
	return max(w.cfg.Wait-time.Since(w.began), 0).Round(time.Millisecond)
}

// poll calls obstacle until it fails or returns "". After --wait it fails with exit code 75 and advice.
func (w *Waiter) poll(ctx context.Context, advice string, obstacle func() (string, error)) error {
	isWatched := output.IsTerminal(w.cfg.Out.Stderr) || !w.cfg.HasLimit
	shown := ""
	for {
		state, err := obstacle()
		if err != nil || state == "" {
			return err
		}
		pause := min(pollInterval, w.timeLeft())
		if pause == 0 {
			return exit.WithCode(exit.Timeout, fmt.Errorf("drain: after %v, %s\n%s", w.cfg.Wait, state, advice))
		}
		showsProgress := isWatched || time.Since(w.began) >= quietTime
		if showsProgress && state != shown {
			w.cfg.Out.Note("%s", state)
			shown = state
		}
		if !retry.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
	}
}
