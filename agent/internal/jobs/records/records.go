// Package records serves what Redis stores about jobs to the agent's clients. It holds no lock and no lease.
package records

import (
	"context"

	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// Config configures a Store. All fields are required.
type Config struct {
	Locks *lockclient.Client
	Node  string
	// Authorize returns a problem if the caller may not take the lock called name.
	Authorize func(ctx context.Context, name string) error
	// OnChange is called after a write that the next status must show.
	OnChange func()
}

// A Store is safe for concurrent use. A nil Store is that of an agent without Redis, and refuses every request.
type Store struct {
	cfg      Config
	ledger   *ledger.Ledger
	declared declared.Reader
}

// New returns a Store that uses the connections of cfg.Locks.
func New(cfg Config) *Store { return &Store{cfg: cfg, ledger: jobs.Ledger(cfg.Locks)} }
