package httpapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// Jobs lists the periodic jobs that the agents watch.
type Jobs interface {
	// Jobs reads them from Redis.
	Jobs(ctx context.Context) (api.Jobs, error)
	// RecentJobs returns them as the status sees them, which may be a second old. ok is false if Redis cannot be read.
	RecentJobs() (jobs api.Jobs, ok bool)
}

// jobsAPI serves /v1/jobs.
type jobsAPI struct{ jobs Jobs }

// list returns all jobs, or the one that the path names.
func (a jobsAPI) list(r *request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), redisTimeout)
	defer cancel()
	jobs, err := a.jobs.Jobs(ctx)
	if err != nil || r.name() == "" {
		return jobs, lockError(err)
	}
	jobs.Jobs = slices.DeleteFunc(jobs.Jobs, func(j api.Job) bool { return j.Name != r.name() })
	if len(jobs.Jobs) == 0 {
		return nil, api.KindNoLock.Problem(fmt.Sprintf("%q is not a watched job", r.name()), "`peer jobs` lists each job from its first scheduled run")
	}
	return jobs, nil
}
