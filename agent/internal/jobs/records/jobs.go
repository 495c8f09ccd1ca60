package records

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

// JobState returns the record of the job name, and the holder of its lock.
func (s *Store) JobState(ctx context.Context, name string) (api.JobState, error) {
	if s == nil {
		return api.JobState{}, leases.NoRedisProblem()
	}
	state, err := jobs.ReadJob(ctx, s.cfg.Locks, name)
	if err != nil {
		return state, leases.Problem(name, err)
	}
	state.Node = s.cfg.Node
	return state, nil
}

// UpdateJob replaces the record of the job name. It needs no lease, because the agent may have restarted during the run.
func (s *Store) UpdateJob(ctx context.Context, name string, u jobapi.JobUpdate) error {
	if s == nil {
		return leases.NoRedisProblem()
	}
	if err := s.cfg.Authorize(ctx, name); err != nil {
		return err
	}
	return leases.Problem(name, jobs.WriteJob(ctx, s.cfg.Locks, name, u))
}
