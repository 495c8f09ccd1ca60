package records

import (
	"context"

	"github.com/peerhq/peer/agent/internal/leases"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

// Declared reads what `peer cron` has declared on all hosts. It returns the lock client's errors as they are.
func (s *Store) Declared(ctx context.Context) (declared.State, error) {
	return s.declared.Read(ctx, s.ledger)
}

// Crontabs returns what it has declared on this host.
func (s *Store) Crontabs(ctx context.Context) (jobapi.Crontabs, error) {
	if s == nil {
		return jobapi.Crontabs{}, leases.NoRedisProblem()
	}
	crontabs, err := declared.ReadHost(ctx, s.ledger, s.cfg.Node)
	return crontabs, leases.Problem("", err)
}

// DeclareCrontab replaces this host's declaration of the file id.
func (s *Store) DeclareCrontab(ctx context.Context, id string, crontab jobapi.Crontab) error {
	if s == nil {
		return leases.NoRedisProblem()
	}
	defer s.cfg.OnChange()
	return leases.Problem("", declared.Write(ctx, s.ledger, id, crontab))
}
