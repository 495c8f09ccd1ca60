package agent

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/jobs/expected"
	"github.com/peerhq/peer/agent/internal/jobs/records"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/agent/internal/web"
)

// historyBackend serves the routes of the history.
type historyBackend struct {
	*records.Store
	leases   *leases.Table
	expected *expected.Reader
}

// RecordRun also makes the next status show the run.
func (b historyBackend) RecordRun(ctx context.Context, name string, r api.RunReport) error {
	err := b.leases.RecordRun(ctx, name, r)
	if err == nil {
		b.expected.Invalidate()
	}
	return err
}

// RecordedElections reads from Redis which names of the history are elections.
func (b historyBackend) RecordedElections(ctx context.Context) (web.ElectionIndex, error) {
	summaries, err := b.RunSummaries(ctx)
	elections := web.ElectionIndex{}
	for _, s := range summaries {
		elections.AddRecorded(s.Name, s.Kind)
	}
	return elections, err
}

// ExpectedElections returns the elections that the status last found in the history.
func (b historyBackend) ExpectedElections() web.ElectionIndex {
	elections := web.ElectionIndex{}
	for _, n := range b.expected.WithoutRedis().Names {
		elections.AddRecorded(n.Name, n.Kind)
	}
	return elections
}
