package httpapi

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

// Alerts serves `peer alerts`.
type Alerts interface {
	// Alerts returns the current problems. An outage of Redis is one of them.
	Alerts(ctx context.Context) api.Alerts
	AlertLog(ctx context.Context, name string) (jobapi.AlertLog, error)
	UpdateAlertLog(ctx context.Context, name string, u jobapi.AlertLogUpdate) error
}

const (
	alertLogRoute = "PUT /v1/alerts/{name}"
	// maxAlertLogBody fits about 10,000 problems with ordinary names.
	maxAlertLogBody = 4 << 20
)

// alertsAPI serves /v1/alerts.
type alertsAPI struct{ alerts Alerts }

func (a alertsAPI) list(r *request) (any, error) {
	return withRedis(r, func(ctx context.Context) (any, error) { return a.alerts.Alerts(ctx), nil })
}

func (a alertsAPI) getLog(r *request) (any, error) {
	return withRedis(r, func(ctx context.Context) (any, error) { return a.alerts.AlertLog(ctx, r.name()) })
}

func (a alertsAPI) putLog(r *request) (any, error) {
	var update jobapi.AlertLogUpdate
	if err := r.decodeBody(&update); err != nil {
		return nil, err
	}
	return withRedis(r, func(ctx context.Context) (any, error) {
		return emptyResponse, a.alerts.UpdateAlertLog(ctx, r.name(), update)
	})
}
