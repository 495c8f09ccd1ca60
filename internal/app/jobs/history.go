package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// ReadHistory reads the runs that q selects, as the HTTP API shows them.
func ReadHistory(ctx context.Context, c *lockclient.Client, q api.HistoryQuery) (api.History, error) {
	runs, more, err := Ledger(c).History(ctx, ledger.HistoryQuery(q))
	out := api.History{Runs: make([]api.Run, len(runs)), More: more}
	seen := map[string]bool{}
	for i, r := range runs {
		out.Runs[i] = APIRun(r)
		if !seen[r.Name] && !r.Maintenance {
			seen[r.Name] = true
			if due, _ := schedule.Due(r); !due.IsZero() {
				out.Runs[i].NextDue = &due
				out.Runs[i].TimeZone = due.Location().String()
			}
		}
	}
	return out, err
}

// APIRun converts a run, without the time at which the next one is due.
func APIRun(r ledger.Run) api.Run {
	run := api.Run{
		Name: r.Name, Node: r.Node, Fence: r.Fence, Started: r.Started, Outcome: api.RunOutcome(r.Outcome), Reason: r.Reason,
		ForcedStop: api.ForcedStop(r.ForcedStop), ExpectMS: r.Expect.Milliseconds(), Maintenance: r.Maintenance, ForgottenAs: string(r.ForgottenAs),
	}
	if r.KeptExpect == ledger.ExpectNever {
		run.ExpectMS = r.KeptExpect.Milliseconds()
	}
	if !r.Ended.IsZero() {
		run.Ended = new(r.Ended)
	}
	if r.Outcome == ledger.RunExited {
		run.ExitCode = new(r.ExitCode)
	}
	return run
}

// RunReport converts an API report to a ledger.RunReport. name and fence identify the grant under
// which the run took place.
func RunReport(name string, fence uint64, r api.RunReport) ledger.RunReport {
	const century = 100 * 365 * 24 * 3600 * 1000 // in ms; much more would overflow a Duration
	millis := func(ms int64) time.Duration { return time.Duration(max(-century, min(ms, century))) * time.Millisecond }
	return ledger.RunReport{
		Name: name, Fence: fence, Number: r.Number, Kind: ledger.RunKind(r.Kind),
		Age: millis(r.AgeMS), Lasted: millis(r.LastedMS), Expect: millis(r.ExpectMS), Schedule: r.Schedule,
		Outcome: ledger.RunOutcome(r.Outcome), ExitCode: r.ExitCode, Reason: r.Reason, StopCause: ledger.StopCause(r.StopCause),
		ForcedStop: ledger.ForcedStop(r.ForcedStop), OnlyExcludes: r.Role == api.RoleWork,
	}
}

// ForgetHistory stops expecting name. If that is refused, it returns an *api.Problem.
func ForgetHistory(ctx context.Context, c *lockclient.Client, name string) error {
	existed, err := Ledger(c).ForgetSummary(ctx, name)
	if running, ok := errors.AsType[*ledger.RunningError](err); ok {
		return api.KindLockHeld.Problem(fmt.Sprintf("%q runs on %s", running.Run.Name, running.Run.Node), "stop it on all hosts first")
	}
	if err != nil {
		return err
	}
	wasDeclared, err := declared.Forget(ctx, Ledger(c), name)
	if err == nil && !existed && !wasDeclared {
		return api.KindNoLock.Problem(fmt.Sprintf("%q is not expected: it has never run, or has already been forgotten", name),
			"see `peer history` for the names")
	}
	return err
}
