package drain

import (
	"context"
	"errors"
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
)

// ForReboot is UntilStopped for a drain that ends at the next boot, and also waits until Redis can do without
// this host. Unless it succeeds, it ends the drain that it has begun. It calls readRedis only if Sentinels may be in use.
func (w *Waiter) ForReboot(ctx context.Context, readRedis func() (redisadmin.Config, error)) error {
	err := w.untilStopped(ctx, true)
	if err == nil {
		err = w.leaveRedis(ctx, readRedis)
	}
	if err == nil || !w.drain.UntilReboot {
		return err
	}
	if undoErr := w.cfg.Agent.Undrain(context.WithoutCancel(ctx), ""); undoErr != nil {
		w.cfg.Out.Note("failed to end the drain, so run `peer undrain`: %v", undoErr)
	} else {
		w.cfg.Out.Note("the drain of %s has ended, because it is not ready for a reboot", w.drain.Node)
	}
	return err
}

// leaveRedis waits until locks would keep working without this host, and moves the primary away. Without
// Sentinels there is nothing to wait for.
func (w *Waiter) leaveRedis(ctx context.Context, readRedis func() (redisadmin.Config, error)) error {
	status, err := w.cfg.Agent.Status(ctx)
	if err != nil {
		return err
	}
	backend := status.Locks.Backend
	if backend.Primary == "" && (backend.Up || backend.Kind != api.BackendRedis) {
		return nil
	}
	// Until it has reached them, the agent does not say whether it uses Sentinels.
	admin, err := w.redisAdmin(readRedis)
	if err != nil && backend.Primary == "" {
		return nil
	}
	if err != nil {
		return fmt.Errorf("drain: check that locks would keep working: %w", err)
	}
	result, err := admin.Switch(ctx, true)
	w.cfg.Out.Warn(result.Warnings)
	if errors.Is(err, context.Canceled) {
		return context.Cause(ctx)
	}
	return err
}

func (w *Waiter) redisAdmin(readRedis func() (redisadmin.Config, error)) (redisadmin.Admin, error) {
	cfg, err := readRedis()
	if err != nil {
		return nil, err
	}
	cfg.Wait = w.timeLeft()
	cfg.OnChange = func(c redisadmin.Change) { w.cfg.Out.Note("%s: %s", c.Server, c.Summary) }
	cfg.OnWait = func(reason string) { w.cfg.Out.Note("waiting: %s", reason) }
	return redisadmin.New(cfg)
}
