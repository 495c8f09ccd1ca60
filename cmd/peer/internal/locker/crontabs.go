//go:build unix

package locker

import (
	"context"

	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

func (l redisJobs) DeclareCrontab(ctx context.Context, id string, crontab jobapi.Crontab) error {
	return declared.Write(ctx, jobs.Ledger(l.client), id, crontab)
}

func (l redisJobs) Crontabs(ctx context.Context) (jobapi.Crontabs, error) {
	node, err := l.Node(ctx)
	if err != nil {
		return jobapi.Crontabs{}, err
	}
	return declared.ReadHost(ctx, jobs.Ledger(l.client), node)
}

func (a agentJobs) DeclareCrontab(ctx context.Context, id string, crontab jobapi.Crontab) error {
	client, err := a.client()
	if err != nil {
		return err
	}
	defer client.Close()
	return jobapi.For(client).DeclareCrontab(ctx, id, crontab)
}

func (a agentJobs) Crontabs(ctx context.Context) (jobapi.Crontabs, error) {
	client, err := a.client()
	if err != nil {
		return jobapi.Crontabs{}, err
	}
	defer client.Close()
	return jobapi.For(client).Crontabs(ctx)
}
