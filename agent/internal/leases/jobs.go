package leases

import (
	"context"
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// JobState returns the record of the job name, and the holder of its lock.
func (t *Table) JobState(ctx context.Context, name string) (api.JobState, error) {
	if t == nil {
		return api.JobState{}, noRedisProblem()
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
		return noRedisProblem()
	}
	err := lockinfo.WriteJob(ctx, t.client, name, u)
	if err == nil || errors.As(err, new(*api.Problem)) {
		return err
	}
	return lockError(name, err)
}
