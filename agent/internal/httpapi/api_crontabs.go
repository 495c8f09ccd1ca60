package httpapi

import (
	"context"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

// declareRoute takes a body of up to declared.MaxSize bytes.
const declareRoute = "PUT /v1/crontabs/{name}"

// Crontabs reads and writes what `peer cron` declares on this host.
type Crontabs interface {
	Crontabs(ctx context.Context) (jobapi.Crontabs, error)
	DeclareCrontab(ctx context.Context, id string, crontab jobapi.Crontab) error
}

// crontabsAPI serves /v1/crontabs.
type crontabsAPI struct{ crontabs Crontabs }

func (a crontabsAPI) list(r *request) (any, error) {
	return withRedis(r, func(ctx context.Context) (any, error) { return a.crontabs.Crontabs(ctx) })
}

func (a crontabsAPI) declare(r *request) (any, error) {
	var crontab jobapi.Crontab
	if err := r.decodeBody(&crontab); err != nil {
		return nil, err
	}
	return withRedis(r, func(ctx context.Context) (any, error) {
		return emptyResponse, a.crontabs.DeclareCrontab(ctx, r.name(), crontab)
	})
}
