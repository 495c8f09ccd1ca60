package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
)

// drainForReboot implements --for-reboot. Unless it succeeds, it ends the drain that it has begun.
func drainForReboot(inv *invocation) error {
	ctx, stop := signalContext(inv, syscall.SIGHUP)
	defer stop()
	waiter := newDrainWaiter(inv.withContext(ctx))
	err := waiter.drainUntilStopped(api.DrainRequest{Draining: true, Reason: inv.Flag("reason"), UntilReboot: true})
	if err == nil {
		err = waiter.leaveRedis()
	}
	if err == nil || !waiter.drain.UntilReboot {
		return err
	}
	if _, undoErr := inv.request(http.MethodPut, "/v1/drain", nil, api.DrainRequest{}, new(api.Drain)); undoErr != nil {
		inv.Note("failed to end the drain, so run `peer undrain`: %v", undoErr)
	} else {
		inv.Note("the drain of %s has ended, because it is not ready for a reboot", waiter.drain.Node)
	}
	return err
}

// leaveRedis waits until locks would keep working without this host, and moves the primary away. Without
// Sentinels there is nothing to wait for.
func (w *drainWaiter) leaveRedis() error {
	var status api.Status
	if _, err := w.inv.request(http.MethodGet, "/v1/status", nil, nil, &status); err != nil {
		return err
	}
	backend := status.Locks.Backend
	if backend.Primary == "" && (backend.Up || backend.Kind != api.BackendRedis) {
		return nil
	}
	// Until it has reached them, the agent does not say whether it uses Sentinels.
	admin, err := w.redisAdmin()
	if err != nil && backend.Primary == "" {
		return nil
	}
	if err != nil {
		return fmt.Errorf("drain: check that locks would keep working: %w", err)
	}
	result, err := admin.Switch(w.inv, true)
	w.inv.Warn(result.Warnings)
	if errors.Is(err, context.Canceled) {
		return context.Cause(w.inv)
	}
	return err
}

func (w *drainWaiter) redisAdmin() (*redisadmin.Admin, error) {
	cfg, warnings, err := redisAdminConfig(w.inv)
	w.inv.Warn(warnings)
	if err != nil {
		return nil, err
	}
	cfg.Wait = w.timeLeft()
	cfg.OnChange = func(c redisadmin.Change) { w.inv.Note("%s: %s", c.Server, c.Summary) }
	cfg.OnWait = func(reason string) { w.inv.Note("waiting: %s", reason) }
	return redisadmin.New(cfg)
}
