package lockclient

import (
	"context"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// ReadFencedValue returns the text that is stored beside the lock name, or "", and the lock's holders at the same instant.
// now is that instant by the Redis server's clock.
func (privateCalls) ReadFencedValue(ctx context.Context, c *Client, name string) (text string, lock Info, now time.Time, err error) {
	if err := checkName(name); err != nil {
		return "", lock, now, err
	}
	keys := script.KeysOf(c.cfg.Prefix, name)
	r := c.store.run(ctx, keys.ReadFencedValue(), 0)
	if r.Err != nil {
		return "", lock, now, r.Err
	}
	text, now, state, err := script.DecodeFencedValue(r.Value)
	return text, infoOf(name, state), now, err
}

// WriteFencedValue replaces that text, and waits until a majority of the servers has it. It fails with
// ErrNotHeld unless the grant with u.Fence holds the lock or has written the present text, or u.IsEnd applies.
func (privateCalls) WriteFencedValue(ctx context.Context, c *Client, name string, u private.FencedValue) error {
	if err := checkName(name); err != nil {
		return err
	}
	keys := script.KeysOf(c.cfg.Prefix, name)
	r := c.runConfirmed(ctx, keys.WriteFencedValue(u), c.servers.within(maxReplicaWait))
	switch {
	case r.Err != nil:
		return r.Err
	case r.Value != int64(1):
		return fmt.Errorf("write the record of the job %q: %w", name, ErrNotHeld)
	}
	return c.checkConfirmed(r)
}
