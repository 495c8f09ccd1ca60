package agent

import (
	"context"

	"github.com/peerhq/peer/agent/internal/web"
)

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
