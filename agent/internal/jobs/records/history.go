package records

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/ledger"
)

// History returns the recorded runs that q selects. A run is one execution of a command under a lock.
func (s *Store) History(ctx context.Context, q api.HistoryQuery) (api.History, error) {
	if s == nil {
		return api.History{}, leases.NoRedisProblem()
	}
	history, err := jobs.ReadHistory(ctx, s.cfg.Locks, q)
	return history, leases.Problem(q.Name, err)
}

// RunSummaries returns the summary of each name in the history.
func (s *Store) RunSummaries(ctx context.Context) ([]ledger.RunSummary, error) {
	if s == nil {
		return nil, leases.NoRedisProblem()
	}
	summaries, err := s.ledger.RunSummaries(ctx)
	return summaries, leases.Problem("", err)
}

// ForgetHistory stops expecting the election or job name.
func (s *Store) ForgetHistory(ctx context.Context, name string) error {
	if s == nil {
		return leases.NoRedisProblem()
	}
	if err := jobs.ForgetHistory(ctx, s.cfg.Locks, name); err != nil {
		return leases.Problem(name, err)
	}
	s.cfg.OnChange()
	return nil
}
