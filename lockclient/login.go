package lockclient

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"
)

// CheckLogin opens new connections to Redis and its Sentinels, with the credentials that c would
// use to reconnect, and reads from Redis once. Open connections outlive a change of password or
// certificate, so c can keep working although it could not log in again. A refusal is an
// [UnavailableError] whose Cause is CausePassword or CauseTLS.
//
// CheckLogin takes no lock and does not disturb c's connections. With Config.Redis, it cannot open
// connections of its own, and reads through that client instead.
func (c *Client) CheckLogin(ctx context.Context) error {
	cfg := c.cfg // shares c's files, because a pipe cannot be read again
	cfg.MajorityOf = 0
	cfg.AllowTwoHolders = true // it only reads, so it needs no term
	cfg.Logger = hclog.NewNullLogger()
	cfg.OnEvent = nil
	cfg.OnForecast = nil
	cfg.Rand = nil // a seeded source belongs to c
	probe, err := Start(cfg)
	if err != nil {
		return fmt.Errorf("check the login: %w", err)
	}
	defer probe.Abandon()
	defer context.AfterFunc(ctx, probe.Abandon)() // interrupts a read from a silent server
	_, err = probe.Inspect(ctx, "peer doctor")
	return err
}
