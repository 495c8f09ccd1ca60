package httpapi

import (
	"context"
	"fmt"

	"github.com/peerhq/peer/agent/api"
)

// maxRuns is the maximum number of runs in one response.
const maxRuns = 10_000

// historyAPI serves /v1/history: the run history, which is stored in Redis. A run is one execution
// of a command while a distributed lock was held.
type historyAPI struct{ history History }

func (a historyAPI) list(r *request) (any, error) { return a.read(r, "") }

func (a historyAPI) get(r *request) (any, error) { return a.read(r, r.name()) }

// read returns the runs of the named lock, or of all locks if name is empty.
func (a historyAPI) read(r *request, name string) (any, error) {
	limitParam := func(parameter string, fallback uint64) int {
		n := r.query.number(parameter, fallback)
		if n == 0 || n > maxRuns {
			r.query.fail(fmt.Sprintf("use %s=1 to %d", parameter, maxRuns), "%s %d is out of bounds", parameter, n)
		}
		return int(n)
	}
	q := api.HistoryQuery{Name: name, Limit: limitParam("limit", 1000), PerName: limitParam("per_name", maxRuns)}
	if r.query.err != nil {
		return nil, r.query.err
	}
	ctx, cancel := context.WithTimeout(r.Context(), redisTimeout)
	defer cancel()
	history, err := a.history.History(ctx, q)
	history.Runs = orEmpty(history.Runs)
	return history, lockError(err)
}

func (a historyAPI) record(r *request) (any, error) {
	var report api.RunReport
	if err := r.decodeBody(&report); err != nil {
		return nil, err
	}
	if report.Lease == "" {
		return nil, badRequest(`send {"lease":"…"} with the lease from POST /v1/locks/{name}`, "the lease is missing")
	}
	report.Role = api.Role(r.Header.Get(api.RoleHeader))
	return emptyResponse, lockError(a.history.RecordRun(r.Context(), r.name(), report))
}

func (a historyAPI) forget(r *request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), redisTimeout)
	defer cancel()
	return emptyResponse, lockError(a.history.ForgetHistory(ctx, r.name()))
}
