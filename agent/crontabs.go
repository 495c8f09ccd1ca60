package agent

import (
	"context"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/internal/app/declared"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// readDeclared reads what `peer cron` has declared on all hosts.
func (lk *locking) readDeclared(ctx context.Context) (declared.State, error) {
	return lk.declared.Read(ctx, lockinfo.Ledger(lk.client))
}

// Crontabs returns what it has declared on this host.
func (lk *locking) Crontabs(ctx context.Context) (api.Crontabs, error) {
	if lk.client == nil {
		return api.Crontabs{}, leases.NoRedisProblem()
	}
	state, err := lk.readDeclared(ctx)
	return state.CrontabsOf(lk.cfg.locks().Node), leases.Problem("", err)
}

// DeclareCrontab also makes the next status show the declaration.
func (lk *locking) DeclareCrontab(ctx context.Context, id string, crontab api.Crontab) error {
	if lk.client == nil {
		return leases.NoRedisProblem()
	}
	defer lk.expected.Invalidate()
	return leases.Problem("", declared.Write(ctx, lockinfo.Ledger(lk.client), id, crontab))
}
