package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// leaderPrefix begins the command of a holder under Python's or Node's lead, or lockclient's Elect.
const leaderPrefix = "leader: "

// recordHolds notes the holds among locks that a drain of the whole host waits for: those of jobs, commands
// and programs. Later holds do not count, because a busy worker always has one.
func (w *drainWaiter) recordHolds(inv *invocation, locks []api.Lock) error {
	client, err := inv.locator.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	enclosing := ancestors()
	fences := map[string][]uint64{}
	for _, l := range locks {
		if _, ok := w.electionOf(l.Name); ok || w.plain[l.Name] || l.Name == inv.Environ.Get("PEER_LOCK_NAME") {
			continue
		}
		holds := slices.DeleteFunc(w.activeHolds(l), func(h api.LockHold) bool {
			return slices.Contains(enclosing, cmp.Or(h.HostPID, h.PID)) || strings.HasPrefix(h.Command, leaderPrefix)
		})
		if len(holds) == 0 {
			continue
		}
		// The agent may not list a new election yet, but its leader holds the roster.
		roster, err := client.Lock(inv, api.RosterLock(l.Name))
		if err != nil && !isNoLock(err) {
			return err
		}
		if len(w.activeHolds(roster)) > 0 {
			continue
		}
		for _, h := range holds {
			fences[l.Name] = append(fences[l.Name], h.Fence)
		}
	}
	w.fences = fences
	return nil
}

// hasRecordedHold reports whether l still has one of the holds that recordHolds has found.
func (w *drainWaiter) hasRecordedHold(l api.Lock) bool {
	return slices.ContainsFunc(w.activeHolds(l), func(h api.LockHold) bool { return slices.Contains(w.fences[l.Name], h.Fence) })
}

// activeHolds returns the drained host's holds on l, except those that only --at-least keeps.
func (w *drainWaiter) activeHolds(l api.Lock) []api.LockHold {
	return slices.DeleteFunc(slices.Clone(l.Holds()), func(h api.LockHold) bool { return h.Node != w.drain.Node || h.Finished || h.Released })
}

// ancestors returns the IDs of the processes that this one runs under. Without /proc it knows only the parent.
func ancestors() (pids []int) {
	parentLine := regexp.MustCompile(`(?m)^PPid:\s*(\d+)$`)
	for pid := os.Getppid(); pid > 1; {
		pids = append(pids, pid)
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		match := parentLine.FindSubmatch(status)
		if match == nil {
			break
		}
		pid, _ = strconv.Atoi(string(match[1]))
	}
	return pids
}

// isNoLock reports whether err says that a lock is free, or that its name is too long to exist.
func isNoLock(err error) bool {
	problem, ok := errors.AsType[*api.Problem](err)
	return ok && (problem.Kind() == api.KindNoLock || problem.Kind() == api.KindBadRequest)
}
