package lockclient_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// Acquire fails promptly while Redis restarts, and succeeds as soon as Redis is back.
func TestAcquireSucceedsRightAfterRedisRestarts(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		c := w.Client("a")
		for outage := 200 * time.Millisecond; outage <= 2*time.Second; outage += 300 * time.Millisecond {
			w.Redis.Cut()
			back := time.Now().Add(outage)
			for time.Until(back) > 30*time.Millisecond {
				began := time.Now()
				_, err := c.Acquire(t.Context(), "demo")
				if took := time.Since(began); !errors.Is(err, lockclient.ErrUnavailable) || took > 30*time.Millisecond {
					t.Fatalf("error during the restart = %v after %v, want a prompt error", err, took)
				}
				time.Sleep(time.Millisecond)
			}
			time.Sleep(time.Until(back))
			w.Redis.Heal()
			if _, err := c.TryAcquire(t.Context(), outage.String()); err != nil {
				t.Errorf("TryAcquire failed after an outage of %v: %v", outage, err)
			}
		}
	})
}

// During the quiet period, only Acquire waits. All the refusals together log a single warning.
func TestOnlyAcquireWaitsWhileLocksArePausedAfterRedisStarts(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		const quiet = 3 * time.Second
		var over atomic.Bool
		time.AfterFunc(quiet, func() { over.Store(true) })
		// The embedded Redis has no uptime, so the hook replies in place of the script.
		w.Redis.(*testredis.Simulated).Mini().Server().SetPreHook(func(c *server.Peer, cmd string, _ ...string) bool {
			switch {
			case cmd == "INFO":
				c.WriteBulk("uptime_in_seconds:4")
			case strings.HasPrefix(cmd, "EVAL") && !over.Load():
				c.WriteBulk("quiet 0 3000")
			default:
				return false
			}
			return true
		})
		var log strings.Builder
		var config lockclient.Config
		c := w.Client("a", func(cfg *lockclient.Config) {
			cfg.QuietAfterStart = quiet
			cfg.AllowTwoHolders = true
			cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
			config = *cfg
		})
		long, cancel := context.WithTimeout(t.Context(), quiet+200*time.Millisecond)
		defer cancel()
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, tryErr := c.TryAcquire(long, "demo")
		_, examineErr := lockclient.Examine(long, config)
		_, shortErr := c.Acquire(short, "demo")
		for call, err := range map[string]error{"TryAcquire": tryErr, "Examine": examineErr, "a short wait": shortErr} {
			if u, ok := errors.AsType[*lockclient.UnavailableError](err); !ok || u.Cause != lockclient.CauseStarted {
				t.Errorf("%s just after Redis started: error = %v, want an *UnavailableError with Cause %q", call, err, lockclient.CauseStarted)
			}
		}
		if _, err := c.Acquire(long, "demo"); err != nil {
			t.Errorf("Acquire with a deadline beyond the quiet period failed: %v", err)
		}
		if err := c.Stats().LastError; err != nil {
			t.Errorf("Stats().LastError after the QuietAfterStart period = %v, want nil", err)
		}
		c.Close()
		if strings.Count(log.String(), "refuses locks") != 1 {
			t.Errorf("want exactly one \"refuses locks\" warning in the log, got:\n%s", &log)
		}
	})
}
