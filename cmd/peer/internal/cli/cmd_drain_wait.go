package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// drainPollInterval is the time between two queries for running work.
	drainPollInterval = 500 * time.Millisecond
	// drainQueryTimeout bounds each query of --until-stopped. Without that flag there is a single
	// query after --wait, bounded by drainFinalQueryTimeout. That timeout is short, because the
	// query only prints a note and must not delay the user much beyond --wait.
	drainQueryTimeout      = 5 * time.Second
	drainFinalQueryTimeout = time.Second
)

// drainWaiter waits for the work on a drained host to stop. It watches their locks
// rather than the list of owners: an owner stops announcing itself before it stops its child
// process (COMMAND), but releases its lock only after the child has exited.
type drainWaiter struct {
	inv   *invocation
	began time.Time
	drain api.Drain // zero until the drain is set
	// elections has all elections seen so far. The agent stops listing an election
	// when its last candidate begins to stop, before COMMAND has ended.
	elections map[string]api.ShardSet
	// local has the last state in which each election had a candidate on the host.
	local     map[string]api.ShardSet
	fences    map[string][]uint64 // by lock; nil until recordHolds has run
	remaining []string            // the host's locks in the latest list for which the drain does not wait
}

func newDrainWaiter(inv *invocation) *drainWaiter {
	return &drainWaiter{inv: inv, began: time.Now(), elections: map[string]api.ShardSet{}, local: map[string]api.ShardSet{}}
}

// drainAndSleep implements a drain without --until-stopped.
func (w *drainWaiter) drainAndSleep(r api.DrainRequest) (err error) {
	if w.drain, err = setDrain(w.inv, r); err != nil {
		return err
	}
	if err := sleepForWaitFlag(w.inv); err != nil || w.inv.Duration("wait") == 0 {
		return err
	}
	if running, err := w.runningWork(drainFinalQueryTimeout); err == nil && len(running) > 0 {
		w.inv.Note("still running on %s: %s; use --until-stopped to wait until that work has stopped", w.drain.Node, strings.Join(running, ", "))
	}
	return nil
}

// drainUntilStopped drains as soon as that leaves every service an instance, and returns when no work runs any more.
func (w *drainWaiter) drainUntilStopped(r api.DrainRequest) error {
	err := w.poll("nothing was drained; bring another instance back first, or use `peer drain` without waiting", func() (string, error) {
		names, err := w.lastInstances()
		if len(names) == 0 {
			return "", err
		}
		return "this host has the last instance in rotation of " + output.JoinTruncated(names) + ", and the others are drained or unhealthy", nil
	})
	if err != nil {
		return err
	}
	if w.drain, err = setDrain(w.inv, r); err != nil {
		return err
	}
	advice := "`peer locks` shows the holders; a leader or shard stops only when a better candidate is waiting: see `peer shards`"
	if !w.drain.UntilReboot {
		advice = "the drain stays in effect; " + advice
	}
	var running []string
	err = w.poll(advice, func() (string, error) {
		var err error
		if running = w.stillHeld(running); len(running) == 0 {
			running, err = w.runningWork(drainQueryTimeout)
		}
		switch {
		case err != nil: // the agent or Redis may return
			return fmt.Sprintf("cannot tell what still runs on %s: %v", w.drain.Node, err), nil
		case len(running) > 0:
			return fmt.Sprintf("still running on %s: %s", w.drain.Node, strings.Join(running, ", ")), nil
		}
		return "", nil
	})
	if err == nil && len(w.remaining) > 0 {
		w.inv.Note("%s still holds %s: a drain does not wait for later holders, or for a leader that has no standby, has no agent or ignores drains",
			w.drain.Node, output.JoinTruncated(w.remaining))
	}
	return err
}

// timeLeft returns what is left of --wait.
func (w *drainWaiter) timeLeft() time.Duration {
	if !w.inv.IsSet("wait") {
		return math.MaxInt64 / 2 // callers add it to the time
	}
	return max(w.inv.Duration("wait")-time.Since(w.began), 0).Round(time.Millisecond)
}

// poll calls obstacle until it fails or returns "". After --wait it fails with exit code 75 and advice.
func (w *drainWaiter) poll(advice string, obstacle func() (string, error)) error {
	// Without a terminal, progress is printed only if the wait has no limit.
	showsProgress := output.IsTerminal(w.inv.Stderr) || !w.inv.IsSet("wait")
	shown := ""
	for {
		state, err := obstacle()
		if err != nil || state == "" {
			return err
		}
		pause := min(drainPollInterval, w.timeLeft())
		if pause == 0 {
			return exit.WithCode(exit.Timeout, fmt.Errorf("drain: after %v, %s\n%s", w.inv.Duration("wait"), state, advice))
		}
		if showsProgress && state != shown {
			w.inv.Note("%s", state)
			shown = state
		}
		if !retry.Sleep(w.inv, pause) {
			return context.Cause(w.inv)
		}
	}
}

// stillHeld returns those of the named locks that the host is known to hold. Unlike runningWork, it
// does not scan Redis, so a slow stop costs no more scans than a quick one.
func (w *drainWaiter) stillHeld(names []string) []string {
	if len(names) == 0 {
		return nil
	}
	inv, cancel := w.withTimeout(drainFinalQueryTimeout)
	defer cancel()
	c, err := inv.locator.Client()
	if err != nil {
		return nil
	}
	defer c.Close()
	if _, err := w.readElections(inv); err != nil {
		return nil
	}
	return slices.DeleteFunc(names, func(name string) bool {
		l, err := c.Lock(inv, name)
		return err != nil || !w.waitsFor(l)
	})
}

// waitsFor reports whether work that the drain waits for still runs under l.
func (w *drainWaiter) waitsFor(l api.Lock) bool {
	if _, isElected := w.electionOf(l.Name); isElected {
		return len(w.activeHolds(l)) > 0 && !w.leaderStays(l)
	}
	return w.hasRecordedHold(l)
}

// withTimeout returns the invocation for one query.
func (w *drainWaiter) withTimeout(timeout time.Duration) (*invocation, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(w.inv, timeout)
	return w.inv.withContext(ctx), cancel
}

// withContext returns a copy of inv that ends with ctx.
func (inv *invocation) withContext(ctx context.Context) *invocation {
	call := *inv.Call
	call.Context = ctx
	return &invocation{&call, inv.locator}
}

func listLocks(inv *invocation) ([]api.Lock, error) {
	body, err := readLocks(inv)
	if err != nil {
		return nil, err
	}
	var locks api.Locks
	if err := json.Unmarshal(body, &locks); err != nil {
		return nil, fmt.Errorf("read the agent's response: %w", err)
	}
	return locks.Locks, nil
}

// runningWork returns the names of the locks under which work still runs.
func (w *drainWaiter) runningWork(timeout time.Duration) ([]string, error) {
	inv, cancel := w.withTimeout(timeout)
	defer cancel()
	local, err := w.readElections(inv)
	if err != nil {
		return nil, err
	}
	isWholeHost := w.drain.Service == ""
	if len(w.elections) == 0 && !isWholeHost {
		return nil, nil
	}
	locks, err := listLocks(inv)
	if code, _ := exit.CodeOf(err); code == exit.Config { // the agent has no Redis
		return w.heldLocks(nil, local), nil
	}
	if err == nil && isWholeHost {
		err = w.recordHolds(inv, locks)
	}
	if err != nil {
		return nil, err
	}
	return w.heldLocks(locks, local), nil
}

// heldLocks returns the names of the locks that the drain waits for. local lists the
// elections with a candidate on that host. If such an election has no lock in locks at all, it may
// use another Redis, so it is reported as possibly still running.
func (w *drainWaiter) heldLocks(locks []api.Lock, local []string) (names []string) {
	visible := map[string]bool{}
	w.remaining = nil
	for _, l := range locks {
		if election, ok := w.electionOf(l.Name); ok {
			visible[election] = true
		}
		if w.waitsFor(l) {
			names = append(names, l.Name)
		} else if w.drain.Service == "" && len(w.activeHolds(l)) > 0 {
			w.remaining = append(w.remaining, l.Name)
		}
	}
	for _, election := range local {
		if !visible[election] && w.mayRunUnseen(w.local[election]) {
			names = append(names, election+" (unconfirmed: `peer locks` shows no lock for it)")
		}
	}
	return names
}
