package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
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

// drainWaiter waits for the leaders and shards on a drained host to stop. It watches their locks
// rather than the list of owners: an owner stops announcing itself before it stops its child
// process (COMMAND), but releases its lock only after the child has exited.
type drainWaiter struct {
	inv   *invocation
	drain api.Drain
	// elections is the set of all election names seen so far. The agent stops listing an election
	// when its last candidate begins to stop, before COMMAND has ended.
	elections map[string]bool
}

// waitForDrain implements --wait and --until-stopped after the drain d has been set.
func waitForDrain(inv *invocation, d api.Drain) error {
	waiter := &drainWaiter{inv: inv, drain: d, elections: map[string]bool{}}
	if inv.Bool("until-stopped") {
		return waiter.wait()
	}
	if err := sleepForWaitFlag(inv); err != nil || inv.Duration("wait") == 0 {
		return err
	}
	if running, err := waiter.runningWork(drainFinalQueryTimeout); err == nil && len(running) > 0 {
		inv.Note("still running on %s: %s; use --until-stopped to wait until that work has stopped", d.Node, strings.Join(running, ", "))
	}
	return nil
}

// wait returns when no work runs any more, or with exit code 75 after --wait. It keeps polling
// while the agent or Redis is unavailable.
func (w *drainWaiter) wait() error {
	limit := w.inv.Duration("wait")
	end := time.Now().Add(limit)
	shown := ""
	var running []string
	for {
		var err error
		running = w.stillHeld(running)
		if len(running) == 0 {
			running, err = w.runningWork(drainQueryTimeout)
		}
		if err == nil && len(running) == 0 {
			w.noteRemainingLocks()
			return nil
		}
		state := fmt.Sprintf("still running on %s: %s", w.drain.Node, strings.Join(running, ", "))
		if err != nil {
			state = fmt.Sprintf("cannot tell what still runs on %s: %v", w.drain.Node, err)
		}
		pause := drainPollInterval
		if w.inv.IsSet("wait") {
			pause = min(pause, time.Until(end))
		}
		if pause <= 0 {
			return exit.WithCode(exit.Timeout, fmt.Errorf(
				"drain: after %v, %s\nthe drain stays in effect; an owner stops only when a better candidate is waiting: see `peer shards`", limit, state))
		}
		// Without a terminal, progress is printed only if the wait has no limit.
		progress := output.IsTerminal(w.inv.Stderr) || !w.inv.IsSet("wait")
		if progress && state != shown {
			w.inv.Note("%s", state)
			shown = state
		}
		select {
		case <-time.After(pause):
		case <-w.inv.Done():
			return w.inv.Err()
		}
	}
}

// stillHeld returns those of the named locks that the host is known to hold. Unlike runningWork, it
// does not scan Redis, so a slow stop costs no more scans than a quick one.
func (w *drainWaiter) stillHeld(names []string) []string {
	inv, cancel := w.withTimeout(drainFinalQueryTimeout)
	defer cancel()
	c, err := inv.locator.Client()
	if err != nil {
		return nil
	}
	defer c.Close()
	return slices.DeleteFunc(names, func(name string) bool {
		l, err := c.Lock(inv, name)
		return err != nil || !w.holds(l)
	})
}

// noteRemainingLocks names the work on a drained host that ignores drains: jobs, and leaders that do
// not yield.
func (w *drainWaiter) noteRemainingLocks() {
	if w.drain.Service != "" {
		return
	}
	inv, cancel := w.withTimeout(drainQueryTimeout)
	defer cancel()
	locks, err := listLocks(inv)
	if code, _ := exit.CodeOf(err); err != nil && code != exit.Config { // without Redis there are no locks
		w.inv.Note("cannot tell whether %s still holds other locks: %v", w.drain.Node, err)
	}
	var held []string
	for _, l := range locks {
		if w.holds(l) {
			held = append(held, l.Name)
		}
	}
	if len(held) > 0 {
		w.inv.Note("%s still holds %s: a drain never stops a job, and stops a leader only if it was started with --yield-on-drain or --service",
			w.drain.Node, output.JoinTruncated(held))
	}
}

// holds reports whether the drained host holds l.
func (w *drainWaiter) holds(l api.Lock) bool {
	return slices.ContainsFunc(l.Holds(), func(h api.LockHold) bool { return h.Node == w.drain.Node })
}

// withTimeout returns the invocation for one query.
func (w *drainWaiter) withTimeout(timeout time.Duration) (*invocation, context.CancelFunc) {
	call := *w.inv.Call
	var cancel context.CancelFunc
	call.Context, cancel = context.WithTimeout(w.inv, timeout)
	return &invocation{&call, w.inv.locator}, cancel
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
	var all api.Shards
	if _, err := inv.request(http.MethodGet, "/v1/shards", nil, nil, &all); err != nil {
		return nil, err
	}
	var local []string // the elections with a candidate on the host
	for _, election := range all.Elections {
		if election.Plain { // a plain election (no shards, service or --yield-on-drain) ignores drains
			continue
		}
		if w.drain.Service != "" && election.Service != w.drain.Service {
			continue
		}
		w.elections[election.Name] = true
		if slices.ContainsFunc(election.Hosts, func(h api.ShardHost) bool { return h.Node == w.drain.Node }) {
			local = append(local, election.Name)
		}
	}
	if len(w.elections) == 0 {
		return nil, nil
	}
	locks, err := listLocks(inv)
	if err != nil {
		return nil, err
	}
	return w.heldLocks(locks, local), nil
}

// heldLocks returns the names of the election locks that the drained host holds. local lists the
// elections with a candidate on that host. If such an election has no lock in locks at all, it may
// use another Redis, so it is reported as possibly still running.
func (w *drainWaiter) heldLocks(locks []api.Lock, local []string) (names []string) {
	visible := map[string]bool{}
	for _, l := range locks {
		election, ok := w.electionOf(l.Name)
		if !ok {
			continue
		}
		visible[election] = true
		if w.holds(l) {
			names = append(names, l.Name)
		}
	}
	for _, election := range local {
		if !visible[election] {
			names = append(names, election+" (unconfirmed: `peer locks` shows no lock for it)")
		}
	}
	return names
}

// electionOf returns the known election that a lock belongs to. A leader's lock is named after the
// election, and a shard's lock is ELECTION/INDEX.
func (w *drainWaiter) electionOf(lock string) (string, bool) {
	i := strings.LastIndexByte(lock, '/')
	if i < 0 || w.elections[lock] {
		return lock, w.elections[lock]
	}
	_, err := strconv.Atoi(lock[i+1:])
	return lock[:i], err == nil && w.elections[lock[:i]]
}
