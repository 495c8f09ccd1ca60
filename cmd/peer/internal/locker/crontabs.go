//go:build unix

package locker

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/declared"
)

func (l redisLocker) DeclareCrontab(ctx context.Context, id string, crontab api.Crontab) error {
	return declared.Write(ctx, jobs.Ledger(l.client), id, crontab)
}

func (l redisLocker) Crontabs(ctx context.Context) (api.Crontabs, error) {
	node, err := l.Node(ctx)
	if err != nil {
		return api.Crontabs{}, err
	}
	state, err := new(declared.Reader).Read(ctx, jobs.Ledger(l.client))
	return state.CrontabsOf(node), err
}

func (a agentLocker) DeclareCrontab(ctx context.Context, id string, crontab api.Crontab) error {
	client, err := a.client()
	if err != nil {
		return err
	}
	defer client.Close()
	return client.DeclareCrontab(ctx, id, crontab)
}

func (a agentLocker) Crontabs(ctx context.Context) (api.Crontabs, error) {
	client, err := a.client()
	if err != nil {
		return api.Crontabs{}, err
	}
	defer client.Close()
	return client.Crontabs(ctx)
}
