package httpapi

import (
	"context"

	"github.com/peerhq/peer/agent/api"
)

// Suspensions stops and restarts jobs and elections on all hosts.
type Suspensions interface {
	// Suspensions returns the one of name, or all if name is empty.
	Suspensions(ctx context.Context, name string) (api.Suspensions, error)
	Work(ctx context.Context, name string) (api.Work, error)
	Suspend(ctx context.Context, name string, r api.SuspendRequest) (api.Suspension, error)
	Resume(ctx context.Context, name string) error
	RecordSkip(ctx context.Context, name string) error
}

// suspensionsAPI serves /v1/suspensions.
type suspensionsAPI struct{ suspensions Suspensions }

func (a suspensionsAPI) list(r *request) (any, error) {
	return withRedis(r, func(ctx context.Context) (any, error) { return a.suspensions.Suspensions(ctx, r.name()) })
}

func (a suspensionsAPI) work(r *request) (any, error) {
	return withRedis(r, func(ctx context.Context) (any, error) { return a.suspensions.Work(ctx, r.name()) })
}

func (a suspensionsAPI) suspend(r *request) (any, error) {
	var body api.SuspendRequest
	if err := r.decodeBody(&body); err != nil {
		return nil, err
	}
	return withRedis(r, func(ctx context.Context) (any, error) { return a.suspensions.Suspend(ctx, r.name(), body) })
}

func (a suspensionsAPI) resume(r *request) (any, error) {
	return withRedis(r, func(ctx context.Context) (any, error) { return emptyResponse, a.suspensions.Resume(ctx, r.name()) })
}

func (a suspensionsAPI) skip(r *request) (any, error) {
	return withRedis(r, func(ctx context.Context) (any, error) { return emptyResponse, a.suspensions.RecordSkip(ctx, r.name()) })
}

// withRedis runs call within redisTimeout, and converts its error as for a lock.
func withRedis(r *request, call func(context.Context) (any, error)) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), redisTimeout)
	defer cancel()
	response, err := call(ctx)
	return response, lockError(err)
}
