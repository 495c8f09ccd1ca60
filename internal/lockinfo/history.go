package lockinfo

import (
	"context"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// ReadHistory reads the runs that q selects, as the HTTP API shows them.
func ReadHistory(ctx context.Context, c *lockclient.Client, q api.HistoryQuery) (api.History, error) {
	runs, more, err := c.History(ctx, lockclient.HistoryQuery(q))
	out := api.History{Runs: make([]api.Run, len(runs)), More: more}
	for i, r := range runs {
		run := api.Run{Name: r.Name, Node: r.Node, Fence: r.Fence, Started: r.Started, Outcome: api.RunOutcome(r.Outcome), Reason: r.Reason}
		if !r.Ended.IsZero() {
			run.Ended = new(r.Ended)
		}
		if r.Outcome == lockclient.RunExited {
			run.ExitCode = new(r.ExitCode)
		}
		out.Runs[i] = run
	}
	return out, err
}

// RunReport converts an API report to a lockclient.RunReport. name and fence identify the grant under
// which the run took place.
func RunReport(name string, fence uint64, r api.RunReport) lockclient.RunReport {
	const century = 100 * 365 * 24 * 3600 * 1000 // in ms; much more would overflow a Duration
	millis := func(ms int64) time.Duration { return time.Duration(max(-1, min(ms, century))) * time.Millisecond }
	return lockclient.RunReport{
		Name: name, Fence: fence, Number: r.Number, Kind: lockclient.RunKind(r.Kind),
		Age: millis(r.AgeMS), Lasted: millis(r.LastedMS),
		Outcome: lockclient.RunOutcome(r.Outcome), ExitCode: r.ExitCode, Reason: r.Reason,
	}
}
