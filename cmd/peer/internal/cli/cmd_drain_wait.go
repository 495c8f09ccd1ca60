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
	// drainPollInterval is the time between two queries for running work. Each query lists all locks.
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
		inv.Note("still running on %s: %s; --until-stopped waits for that", d.Node, strings.Join(running, ", "))
	}
	return nil
}

// wait returns when no work runs any more, or with exit code 75 after --wait. It keeps polling
// while the agent or Redis is unavailable.
func (w *drainWaiter) wait() error {
	limit := w.inv.Duration("wait")
	end := time.Now().Add(limit)
	shown := ""
	for {
		running, err := w.runningWork(drainQueryTimeout)
		if err == nil && len(running) == 0 {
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
			return exit.WithCode(exit.Timeout, fmt.Errorf("drain: after %v, %s\nthe drain stays; an owner stops only for a better candidate that waits: see `peer shards`", limit, state))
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

// runningWork returns the names of the locks under which work still runs.
func (w *drainWaiter) runningWork(timeout time.Duration) ([]string, error) {
	ctx, cancel := context.WithTimeout(w.inv, timeout)
	defer cancel()
	call := *w.inv.Call
	call.Context = ctx
	inv := &invocation{&call, w.inv.locator}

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
	body, err := readLocks(inv)
	if err != nil {
		return nil, err
	}
	var locks api.Locks
	if err := json.Unmarshal(body, &locks); err != nil {
		return nil, fmt.Errorf("read the agent's answer: %w", err)
	}
	return w.heldLocks(locks.Locks, local), nil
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
		if slices.ContainsFunc(l.Holds(), func(h api.LockHold) bool { return h.Node == w.drain.Node }) {
			names = append(names, l.Name)
		}
	}
	for _, election := range local {
		if !visible[election] {
			names = append(names, election+" (perhaps: `peer locks` shows no lock of it)")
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
