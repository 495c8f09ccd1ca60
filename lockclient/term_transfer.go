package lockclient

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient/internal/script"
)

// A TermTransfer passes the age of a Term to a planned successor of the primary, so that locks
// are not paused. It serves `peer redis switch`, and programs that take locks have no use for it.
//
// It only reads and writes the term. Finish can give a lock two holders unless the caller has first made the
// checks in internal/script/README.md.
type TermTransfer struct {
	ID        string // the old primary's replication ID
	Servers   int    // the number of servers for which the term was recorded
	FullSyncs int64  // the old primary's count of full syncs, all of which the term has outlasted
	Evicted   int64  // its count of evicted keys, none of them in this term

	transfer script.Transfer
}

// StartTermTransfer reads the term of cfg's locks from primary, and leaves a marker there for a minute. primary
// must be connected to the database of cfg. If no client has reviewed the term, it does so first.
func StartTermTransfer(ctx context.Context, cfg Config, primary redis.Scripter) (*TermTransfer, error) {
	cfg = cfg.withDefaults()
	transfer := script.Transfer{Prefix: cfg.Prefix, Token: rand.Text()}
	read := func() (script.ExportedTerm, error) {
		reply, err := eval(ctx, primary, transfer.Export(script.Servers{Count: cfg.Servers(), Assumed: cfg.MajorityOf == 0}))
		if err != nil {
			return script.ExportedTerm{}, err
		}
		return script.DecodeExportedTerm(reply)
	}
	term, err := read()
	if errors.Is(err, script.ErrUnreviewed) {
		if err := reviewTerm(ctx, cfg); err != nil {
			return nil, err
		}
		term, err = read()
	}
	if err != nil {
		return nil, err
	}
	transfer.Term = term
	return &TermTransfer{ID: term.ID, Servers: term.Servers, FullSyncs: term.FullSyncs, Evicted: term.Evicted, transfer: transfer}, nil
}

// reviewTerm does once what a running client does every few seconds.
func reviewTerm(ctx context.Context, cfg Config) error {
	c, err := Start(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.confirmTerm(ctx)
	return err
}

// Finish records the term on successor. It changes nothing and returns false if that server's replication ID
// or its count of full syncs is no longer the given one. It fails if the marker is gone.
func (t *TermTransfer) Finish(ctx context.Context, successor redis.Scripter, id string, fullSyncs int64) (done bool, err error) {
	reply, err := eval(ctx, successor, t.transfer.Import(id, fullSyncs))
	if err != nil {
		return false, err
	}
	return script.DecodeImport(reply)
}

func eval(ctx context.Context, server redis.Scripter, call script.Call) (any, error) {
	keys, args := call.KeysAndArgs()
	return server.Eval(ctx, call.Source, keys, args...).Result()
}
