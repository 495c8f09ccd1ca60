package drain

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// The holds of v0.18.0 have no role, so this file guesses their kind. lockinfo.GuessRole has the part that needs
// no request.

// guessFromOtherRecords asks the agent whether h, which looks like work, belongs to a leader or a job.
func (w *Waiter) guessFromOtherRecords(ctx context.Context, name string, h hold) (kind, error) {
	if h.kind != kindWork {
		return h.kind, nil
	}
	// No agent may announce an election, but its leader holds the roster.
	roster, err := w.cfg.Agent.Lock(ctx, api.RosterLock(name))
	switch {
	case err != nil && !isNoLock(err):
		return h.kind, err
	case len(w.hostsPartOf(roster).holds) > 0:
		return kindFixedLeader, nil
	case w.seen.hasListed && w.isJob(ctx, name, h.Fence): // in the first list, a job counts like any work
		return kindJob, nil
	}
	return kindWork, nil
}

// isJob reports whether a job holds the lock name with fence. A run with --at-least has a record under its
// fence, and the history shows the schedule of any other.
func (w *Waiter) isJob(ctx context.Context, name string, fence uint64) bool {
	if _, err := w.cfg.Agent.Lock(ctx, lockinfo.JobRecord(name, strconv.FormatUint(fence, 10))); err == nil {
		return true
	}
	history, _ := w.cfg.Agent.History(ctx, api.HistoryQuery{Name: name, PerName: 1})
	return slices.ContainsFunc(history.Runs, func(r api.Run) bool { return r.Fence == fence && r.ExpectMS > 0 })
}

// isNoLock reports whether err says that a lock is free, or that its name is too long to exist.
func isNoLock(err error) bool {
	problem, ok := errors.AsType[*api.Problem](err)
	return ok && (problem.Kind() == api.KindNoLock || problem.Kind() == api.KindBadRequest)
}
