//go:build unix

package commandtest

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// fakeSystemd sets the environment that systemd gives a unit with WatchdogSec. It returns a
// function that reads the next notification.
func fakeSystemd(t *testing.T, usec string) (next func() string) {
	t.Helper()
	path := filepath.Join(testenv.ShortDir(t), "notify")
	l, err := net.ListenPacket("unixgram", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", usec)
	return func() string {
		t.Helper()
		b := make([]byte, 1024)
		_ = l.SetReadDeadline(time.Now().Add(20 * time.Second))
		n, _, err := l.ReadFrom(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}
}

func TestWatchdogIsFedOnlyWhileLive(t *testing.T) {
	next := fakeSystemd(t, "60000000")
	synctest.Test(t, func(*testing.T) {
		var stuck atomic.Bool
		defer lifecycle.FeedWatchdog(hclog.NewNullLogger(), func() error {
			if stuck.Load() {
				return errors.New("stuck")
			}
			return nil
		})()
		time.Sleep(20 * time.Second)
		stuck.Store(true)
		lifecycle.NotifySystemd(hclog.NewNullLogger(), "STATUS=stuck")
		time.Sleep(time.Minute)
		lifecycle.NotifySystemd(hclog.NewNullLogger(), "STATUS=recovered")
		stuck.Store(false)
		time.Sleep(15 * time.Second)
	})
	for i, want := range []string{"WATCHDOG=1", "WATCHDOG=1", "STATUS=stuck", "STATUS=recovered", "WATCHDOG=1"} {
		if got := next(); got != want {
			t.Fatalf("notification %d is %q, want %q", i, got, want)
		}
	}
}

// The agent notifies the watchdog even when its seed and Redis are unreachable.
func TestAgentFeedsWatchdog(t *testing.T) {
	next := fakeSystemd(t, "40000")
	dir := testenv.ShortDir(t)
	nobody := "127.0.0.1:" + testenv.FreePort()
	cmd := exec.Command("peer", "agent", "--bind", "127.0.0.1:0", "--http", "none", "--socket", dir+"/s", "--join", nobody, "--redis", "redis://"+nobody)
	cmd.Env = append(os.Environ(), "PEER_CONFIG="+emptyFile(t))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	for i, want := range []string{"READY=1", "WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1"} {
		if got := next(); got != want {
			t.Fatalf("notification %d is %q, want %q", i, got, want)
		}
	}
}
