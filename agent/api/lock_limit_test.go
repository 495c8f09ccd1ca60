package api_test

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func TestDoStopsRenewingLockAfterItsTimeLimit(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
		s.onGrant = func() { time.Sleep(time.Hour) } // the wait does not count
		err := c.Do(t.Context(), "demo", api.LockOptions{AtMost: time.Minute}, func(ctx context.Context, _ uint64) error {
			for range 10 {
				time.Sleep(59 * time.Second)
				api.Extend(ctx)
			}
			extended := time.Now()
			<-ctx.Done()
			if took := time.Since(extended); took != time.Minute || !isLockLost(context.Cause(ctx)) {
				t.Errorf("the job's context ended with %v, %v after the last Extend; want a lock-lost error after 1m", context.Cause(ctx), took)
			}
			time.Sleep(10 * time.Second) // the server counts even a cancelled renewal
			s.renewals.Store(0)
			api.Extend(ctx)
			time.Sleep(time.Hour)
			if s.renewals.Load() != 0 || len(s.releases) != 0 {
				t.Errorf("after AtMost elapsed, Do sent %d renewals and %d releases, want none", s.renewals.Load(), len(s.releases))
			}
			return nil
		})
		if !isLockLost(err) || !strings.Contains(err.Error(), "AtMost (1m0s)") || len(s.releases) != 1 {
			t.Errorf("Do = %v after %d release requests, want a lock-lost error that names the time limit, and 1 request", err, len(s.releases))
		}
	})
}

func TestExtendingANestedLockResetsOnlyTheInnermostTimeLimit(t *testing.T) {
	for innerLimit, wantOuterLost := range map[time.Duration]bool{0: false, time.Minute: true} {
		withLeaseServer(t, func(t *testing.T, _ *leaseServer, c *api.Client) {
			err := c.Do(t.Context(), "demo", api.LockOptions{AtMost: time.Minute}, func(ctx context.Context, _ uint64) error {
				return c.Do(ctx, "demo", api.LockOptions{AtMost: innerLimit}, func(ctx context.Context, _ uint64) error {
					for range 3 {
						time.Sleep(40 * time.Second)
						api.Extend(ctx)
					}
					return nil
				})
			})
			if isLockLost(err) != wantOuterLost {
				t.Errorf("inner AtMost=%v: outer Do = %v; want isLockLost(err) = %v", innerLimit, err, wantOuterLost)
			}
		})
	}
}

func TestUnusableAtMostOptionIsRejected(t *testing.T) {
	withLeaseServer(t, func(t *testing.T, _ *leaseServer, c *api.Client) {
		errs := map[string]error{"Do": c.Do(t.Context(), "demo", api.LockOptions{AtMost: -1}, mustNotRun)}
		_, errs["Acquire"] = c.Acquire(t.Context(), "demo", api.LockOptions{AtMost: time.Minute})
		for _, err := range c.Hold(t.Context(), "demo", api.LockOptions{AtMost: time.Minute}) {
			errs["Hold"] = err
		}
		for call, err := range errs {
			if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindBadRequest || !strings.Contains(p.Detail, "AtMost") {
				t.Errorf("%s = %v, want a bad request that names AtMost", call, err)
			}
		}
	})
}

// The agent would hang up on such a request, and the client would then wait for its return.
func TestVeryLongNameIsRefusedWithoutAskingTheAgent(t *testing.T) {
	c, err := api.NewClient("agent.test:1", api.WithDialer(func(context.Context, string, string) (net.Conn, error) {
		t.Error("the client has dialed the agent")
		return nil, io.EOF
	}))
	if err != nil {
		t.Fatal(err)
	}
	name := strings.Repeat("é", 50_000)
	errs := map[string]error{"Do": c.Do(t.Context(), name, api.LockOptions{}, mustNotRun)}
	_, errs["Lock"] = c.Lock(t.Context(), name)
	for _, err := range c.Hold(t.Context(), name, api.LockOptions{}) {
		errs["Hold"] = err
	}
	for call, err := range errs {
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindBadRequest || !strings.Contains(p.Detail, "100000 bytes") {
			t.Errorf("%s = %v, want a bad request that gives the size", call, err)
		}
	}
}
