package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// recordHolds notes the holds among locks that a drain of the whole host waits for: those of jobs, commands
// and programs. After the first call it adds only those of jobs, because a busy worker always has a hold.
func (w *drainWaiter) recordHolds(inv *invocation, locks []api.Lock) error {
	client, err := inv.locator.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	enclosing := ancestors()
	fences := w.fences
	isFirst := fences == nil
	if isFirst {
		fences = map[string][]uint64{}
	}
	for _, l := range locks {
		if _, ok := w.electionOf(l.Name); ok || l.Name == inv.Environ.Get("PEER_LOCK_NAME") {
			continue
		}
		holds := slices.DeleteFunc(w.activeHolds(l), func(h api.LockHold) bool {
			return slices.Contains(enclosing, cmp.Or(h.HostPID, h.PID)) || !heedsDrains(h)
		})
		if !isFirst {
			holds = slices.DeleteFunc(holds, func(h api.LockHold) bool { return !isJob(inv, client, l.Name, h.Fence) })
		}
		if len(holds) == 0 {
			continue
		}
		// No agent may announce an election, but its leader holds the roster.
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

// isJob reports whether a job holds the lock name with fence. A run with --at-least has a record under its
// fence, and the history shows the schedule of any other.
func isJob(ctx context.Context, client *api.Client, name string, fence uint64) bool {
	if _, err := client.Lock(ctx, lockinfo.JobRecord(name, strconv.FormatUint(fence, 10))); err == nil {
		return true
	}
	history, _ := client.History(ctx, api.HistoryQuery{Name: name, PerName: 1})
	return slices.ContainsFunc(history.Runs, func(r api.Run) bool { return r.Fence == fence && r.ExpectMS > 0 })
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
