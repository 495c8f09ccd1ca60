package api

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
)

// leadBackoff paces the campaigns of Lead, as in the Python and Node packages.
var leadBackoff = retry.Backoff{First: time.Second, Max: 30 * time.Second}

// ErrSuspended is the cause with which the context of a leader under [Client.Lead] ends after `peer suspend`.
var ErrSuspended = errors.New("the election is suspended")

// Lead runs f in one of the processes that call Lead with this name, while the others wait to take over. Each
// term of leadership is a call of [Client.Do], except that `peer drain` does not wait for it.
//
// If the lock is lost, f fails or the agent is down, Lead logs the cause with log/slog and campaigns again. It
// returns nil once ctx is done, or when f has finished its work and returned nil. It returns an error only if
// name or o is invalid.
//
// After `peer suspend`, f's context ends with [ErrSuspended], and the lock stays held until f has returned. Lead
// then waits until the name is resumed.
func (c *Client) Lead(ctx context.Context, name string, o LockOptions, f func(ctx context.Context, fence uint64) error) error {
	o.Role = RoleFixedLeader
	o.Command = cmp.Or(o.Command, filepath.Base(os.Args[0]))
	for failures := 0; ; failures++ {
		var electedAt time.Time
		isSuspended := false
		err := c.Do(ctx, name, o, func(ctx context.Context, fence uint64) error {
			electedAt = time.Now()
			defer func() { isSuspended = errors.Is(context.Cause(ctx), ErrSuspended) }()
			return f(ctx, fence)
		})
		hasLed := !electedAt.IsZero()
		switch {
		case isSuspended && ctx.Err() == nil:
			slog.WarnContext(ctx, "suspended; waiting until the election is resumed", "lock", name, "result", err)
			continue
		case err == nil || ctx.Err() != nil:
			return nil
		case !hasLed && hasKind(err, KindBadRequest):
			return err
		case hasLed && time.Since(electedAt) > leadBackoff.Max:
			failures = 0
		}
		slog.WarnContext(ctx, "not leading; campaigning again", "lock", name, "error", err)
		if !retry.Sleep(ctx, leadBackoff.Jittered(failures)) {
			return nil
		}
	}
}
