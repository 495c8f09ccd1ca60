//go:build unix

package api_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestFirstCallWaitsForARestartingAgent(t *testing.T) {
	dir := testenv.ShortDir(t)
	t.Setenv("XDG_RUNTIME_DIR", dir)
	socket := filepath.Join(dir, "peer", "peer.sock")
	if err := os.Mkdir(filepath.Dir(socket), 0o755); err != nil {
		t.Fatal(err)
	}
	const tcp = "127.0.0.1:1"
	for name, tc := range map[string]struct {
		addr             string
		announce         bool // call Announce instead of Do
		returns          bool // the agent is back a second after the call
		down, wait, want time.Duration
	}{
		"restart":                  {addr: socket, returns: true, want: time.Second},
		"default address":          {returns: true, want: time.Second},
		"no wait":                  {addr: socket, wait: -1, returns: true, want: time.Second},
		"rest of the allowance":    {addr: socket, down: 3 * time.Second, want: 2 * time.Second},
		"outage":                   {addr: socket, down: 5 * time.Second},
		"TCP":                      {addr: tcp},
		"TCP, short wait":          {addr: tcp, wait: 2 * time.Second, want: 2 * time.Second},
		"TCP, long wait":           {addr: tcp, wait: time.Hour, want: 5 * time.Second},
		"TCP, wait and restart":    {addr: tcp, wait: time.Hour, returns: true, want: time.Second},
		"announce, restart":        {announce: true, addr: socket, returns: true, want: time.Second},
		"announce, stays down":     {announce: true, addr: socket, down: 3 * time.Second, want: 2 * time.Second},
		"announce, outage":         {announce: true, addr: socket, down: 5 * time.Second},
		"announce, first over TCP": {announce: true, addr: tcp},
	} {
		withLeaseServerAt(t, tc.addr, func(t *testing.T, s *leaseServer, c *api.Client) {
			err := restart.MarkAlive(socket)
			if err != nil {
				t.Fatal(err)
			}
			s.down.Store(true)
			time.Sleep(tc.down)
			var wantErr error = syscall.ECONNREFUSED
			if tc.returns {
				wantErr = nil
				time.AfterFunc(950*time.Millisecond, func() { s.down.Store(false) })
			}
			began := time.Now()
			if tc.announce {
				var a *api.Announcement
				a, err = c.Announce(t.Context(), "web", api.Registration{Port: 80})
				if err == nil {
					defer a.Close()
				}
			} else {
				err = c.Do(t.Context(), "demo", api.LockOptions{Wait: tc.wait}, doNothing)
			}
			if !errors.Is(err, wantErr) || time.Since(began) != tc.want {
				t.Errorf("%s: the first call returned %v after %v, want %v after %v", name, err, time.Since(began), wantErr, tc.want)
			}
		})
	}
}

func TestLockWaitsForTheAgentToStartOnlyInTheFirstMinute(t *testing.T) {
	for name, tc := range map[string]struct {
		age, wait, deadline, want time.Duration
		starts, reached           bool
	}{
		"the agent starts after 30 s": {starts: true, want: 30 * time.Second},
		"it never starts":             {age: 20 * time.Second, want: 40 * time.Second},
		"an old program":              {age: time.Minute},
		"no wait":                     {wait: -1},
		"a deadline":                  {deadline: time.Hour},
		"an agent that has stopped":   {reached: true, want: restart.AgentWindow},
	} {
		withLeaseServer(t, func(t *testing.T, s *leaseServer, c *api.Client) {
			time.Sleep(time.Until(restart.ProgramStart.Add(tc.age))) // the bubble's clock starts in 2000
			ctx := t.Context()
			if tc.deadline > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, tc.deadline)
				defer cancel()
			}
			if tc.reached {
				_ = c.Do(ctx, "demo", api.LockOptions{}, doNothing)
			}
			s.down.Store(true)
			var wantErr error = syscall.ECONNREFUSED
			if tc.starts {
				wantErr = nil
				time.AfterFunc(tc.want-restart.Pause/2, func() { s.down.Store(false) })
			}
			began := time.Now()
			err := c.Do(ctx, "demo", api.LockOptions{Wait: tc.wait}, doNothing)
			if !errors.Is(err, wantErr) || time.Since(began) != tc.want {
				t.Errorf("%s: Do = %v after %v, want %v after %v", name, err, time.Since(began), wantErr, tc.want)
			}
		})
	}
}

// A call fails, and the client is then idle for a minute. Its next call waits for the agent only if
// the agent has been running in the meantime.
func TestCallAfterOutageWaitsOnlyIfAgentHasRunSince(t *testing.T) {
	for agentRan, want := range map[bool]error{true: nil, false: syscall.ECONNREFUSED} {
		socket := filepath.Join(testenv.ShortDir(t), "peer.sock")
		withLeaseServerAt(t, socket, func(t *testing.T, s *leaseServer, c *api.Client) {
			lock := func() error { return c.Do(t.Context(), "demo", api.LockOptions{Wait: time.Hour}, doNothing) }
			s.down.Store(true)
			if lock() == nil {
				t.Fatal("Do succeeded while the agent was down, want an error")
			}
			time.Sleep(time.Minute)
			if agentRan {
				if err := restart.MarkAlive(socket); err != nil {
					t.Fatal(err)
				}
			}
			defer time.AfterFunc(time.Second, func() { s.down.Store(false) }).Stop()
			if err := lock(); !errors.Is(err, want) {
				t.Errorf("agentRan=%v: Do = %v, want %v", agentRan, err, want)
			}
		})
	}
}
