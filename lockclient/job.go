package lockclient

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// ReadJob returns the record of the job name, or "", and the holders of its lock at the same instant. now is that
// instant by the Redis server's clock.
func (privateCalls) ReadJob(ctx context.Context, c *Client, name string) (record string, lock Info, now time.Time, err error) {
	if err := checkName(name); err != nil {
		return "", lock, now, err
	}
	keys := script.KeysOf(c.cfg.Prefix, name)
	r := c.store.run(ctx, keys.ReadJob(), 0)
	if r.Err != nil {
		return "", lock, now, r.Err
	}
	record, now, state, err := script.DecodeJob(r.Value)
	return record, infoOf(name, state), now, err
}

// WriteJob replaces the record of the job name, and waits until a majority of the servers has it. It fails with
// ErrNotHeld unless the grant with u.Fence holds the job's lock or has written the present record, or u.IsEnd applies.
func (privateCalls) WriteJob(ctx context.Context, c *Client, name string, u private.RecordUpdate) error {
	if err := checkName(name); err != nil {
		return err
	}
	keys := script.KeysOf(c.cfg.Prefix, name)
	r := c.runConfirmed(ctx, keys.WriteJob(u), c.servers.within(maxReplicaWait))
	switch {
	case r.Err != nil:
		return r.Err
	case r.Value != int64(1):
		return fmt.Errorf("write the record of the job %q: %w", name, ErrNotHeld)
	}
	return c.checkConfirmed(r)
}
