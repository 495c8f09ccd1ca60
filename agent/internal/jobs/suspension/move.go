package suspension

import (
	"context"
	"time"

	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/ledger"
)

// movePoll is short, because new locks wait for the move.
const movePoll = 100 * time.Millisecond

// IsMoving reports whether the suspensions of this host's previous Redis have yet to reach the present one.
func (k *Keeper) IsMoving() bool { return k != nil && k.isMoving.Load() }

// move carries the records of the previous Redis over, once the other members are known to use the present one. It
// returns when that is done, or ctx has ended.
func (k *Keeper) move(ctx context.Context, records []ledger.Suspension) {
	for k.IsMoving() && retry.Sleep(ctx, movePoll) {
		if !k.cfg.IsAgreed() {
			continue
		}
		for len(records) > 0 && k.moveRecord(ctx, records[0]) == nil {
			records = records[1:]
		}
		if len(records) > 0 {
			continue // the status reports an outage
		}
		if _, err := k.Sync(ctx); err == nil {
			k.isMoving.Store(false)
		}
	}
}

// moveRecord stores r unless Redis knows its name from elsewhere. A mistyped URL may lead to another cluster's Redis,
// where a job with the same name must keep running.
func (k *Keeper) moveRecord(ctx context.Context, r ledger.Suspension) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	s, err := k.survey(ctx, r.Name)
	if err != nil {
		return err
	}
	isMovedAlready := s.suspension != nil && s.suspension.Since.Equal(r.Since) // by another member, whose copy may be older
	if s.isRecorded && !isMovedAlready {
		k.logDropped(r, "this host has moved to a Redis that already has a job or an election with this name")
		return nil
	}
	return jobs.Ledger(k.cfg.Locks).StoreSuspension(ctx, r)
}
