package httpapi

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

// JobRecords reads and writes the records that `peer job` keeps in Redis.
type JobRecords interface {
	JobState(ctx context.Context, name string) (api.JobState, error)
	UpdateJob(ctx context.Context, name string, u jobapi.JobUpdate) error
}

// jobRecordsAPI serves /v1/jobs/{name}/record.
type jobRecordsAPI struct{ records JobRecords }

func (a jobRecordsAPI) get(r *request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), redisTimeout)
	defer cancel()
	state, err := a.records.JobState(ctx, r.name())
	return state, lockError(err)
}

func (a jobRecordsAPI) put(r *request) (any, error) {
	var update jobapi.JobUpdate
	if err := r.decodeBody(&update); err != nil {
		return nil, err
	}
	// A command that is about to exit may hang up at once, and the end of its run must still be stored.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), redisTimeout)
	defer cancel()
	return emptyResponse, lockError(a.records.UpdateJob(ctx, r.name(), update))
}
