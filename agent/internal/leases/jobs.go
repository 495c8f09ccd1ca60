package leases

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// JobState returns the record of the job name, and the holder of its lock.
func (t *Table) JobState(ctx context.Context, name string) (api.JobState, error) {
	if t == nil {
		return api.JobState{}, NoRedisProblem()
	}
	state, err := lockinfo.ReadJob(ctx, t.client, name)
	if err != nil {
		return state, lockError(name, err)
	}
	state.Node = t.node
	return state, nil
}

// UpdateJob replaces the record of the job name. It needs no lease, because the agent may have restarted during the run.
func (t *Table) UpdateJob(ctx context.Context, name string, u api.JobUpdate) error {
	if t == nil {
		return NoRedisProblem()
	}
	if err := t.authorize(ctx, name); err != nil {
		return err
	}
	return Problem(name, lockinfo.WriteJob(ctx, t.client, name, u))
}
