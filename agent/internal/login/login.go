// Package login checks that Redis accepts new connections from this host. An agent's own connections outlive a
// change of password or certificate, so its locks keep working while every new command on the host fails.
//
// It reports only refusals: the agent's client reports outages.
package login

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/lockclient"
)

const (
	// Together, these show a refusal within a minute. Redis does not log a failed login, and counts repeats
	// in one entry of its ACL LOG.
	interval = 30 * time.Second
	timeout  = 10 * time.Second
)

// A Checker logs in to Redis, and to its Sentinels, at intervals.
type Checker struct {
	stop    context.CancelFunc
	running sync.WaitGroup
	refusal atomic.Pointer[api.Warning]
}

// Start returns a running Checker for the Redis and the credentials of client.
func Start(client *lockclient.Client) *Checker {
	ctx, stop := context.WithCancel(context.Background())
	c := &Checker{stop: stop}
	c.running.Go(func() {
		for retry.Sleep(ctx, interval) {
			c.refusal.Store(check(ctx, client))
		}
	})
	return c
}

// Close stops c, and waits for its goroutine.
func (c *Checker) Close() {
	c.stop()
	c.running.Wait()
}

// Refusal returns the warning about the last check, or false if that was not refused.
func (c *Checker) Refusal() (api.Warning, bool) {
	if w := c.refusal.Load(); w != nil {
		return *w, true
	}
	return api.Warning{}, false
}

const consequence = "so new commands here cannot use Redis, and this agent cannot once it reconnects: "

func check(ctx context.Context, client *lockclient.Client) *api.Warning {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	u, ok := errors.AsType[*lockclient.UnavailableError](client.CheckLogin(ctx))
	if !ok || !slices.Contains([]lockclient.Cause{lockclient.CausePassword, lockclient.CauseTLS}, u.Cause) {
		return nil
	}
	fix := u.Fix
	if u.Cause == lockclient.CausePassword {
		fix = "copy the current password into this host's redis.password_file, and with Sentinel into redis.sentinel_password_file"
	}
	return &api.Warning{
		Code: warning.ForRedis(string(u.Cause)),
		Text: u.Addr + " refuses new connections from this host, " + consequence + text.OneLine(u.Err),
		Fix:  cmp.Or(fix, "run `peer doctor` on this host"),
	}
}
