//go:build linux

package commandtest

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

func TestTopRedrawsOnKeyPressesAndResizes(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "alpha", nil)
	cmd := exec.Command("peer", "top", "--addr", a.HTTPAddr())
	cmd.Env = append(os.Environ(), "TERM=xterm", "PEER_CONFIG="+emptyFile(t))
	s := openTerminal(t, cmd)
	resize := func(rows, columns uint16) {
		t.Helper()
		if err := unix.IoctlSetWinsize(int(s.master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: columns}); err != nil {
			t.Fatal(err)
		}
	}
	// Match single words, because top redraws only what has changed.
	s.expect("alone:")
	s.expect("HEARTBEAT")
	s.expect("joined")
	s.enter("3")
	s.expect("TURN")
	s.expect("takes")
	resize(3, 50)     // no room for the list
	s.enter("\x1bOF") // End
	time.Sleep(100 * time.Millisecond)
	resize(50, 150)
	s.enter("\x1bOH") // Home
	s.expect("takes")
	s.enter("\t\t\x1b[B\x1b[A") // past the locks, down and up again
	s.expect("joined")
	if err := a.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
	s.expect("ANSWER,")
	s.enter("4")
	s.expect("unknown") // not "none": locks may be held
	s.enter("q")
	if got := s.code(); got != 0 {
		t.Errorf("peer top after the q key: exit status %d, want 0", got)
	}
}

// At 80 columns and with a cloud's host name, each list still shows what an operator looks for.
func TestTopKeepsTheStateVisibleAt80Columns(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	const host = "ip-172-31-22-101.eu-central-1.compute.internal"
	a := startAgent(t, host, func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	if out, err := exec.Command("peer", "services", "register", "--addr", a.HTTPAddr(), "payments-api", "--port", "8080", "--ttl", "1h").CombinedOutput(); err != nil {
		t.Fatalf("register: %v: %s", err, out)
	}
	locks := lockClient(t, r)
	held, err := locks.Acquire(t.Context(), "schema-migration", lockclient.WithNode(host))
	if err != nil {
		t.Fatal(err)
	}
	defer held.Release(t.Context())
	go func() { _, _ = locks.Acquire(t.Context(), "schema-migration", lockclient.WithNode(host)) }()

	cmd := exec.Command("peer", "top", "--addr", a.HTTPAddr())
	cmd.Env = append(os.Environ(), "TERM=xterm", "COLUMNS=80", "LINES=20", "PEER_CONFIG="+emptyFile(t)) // too low for the events
	s := openTerminal(t, cmd)
	s.expect("quits")
	s.expect("SINCE")
	s.enter("2")
	s.expect("critical")
	s.enter("4")
	s.expect("HELD")
	s.expect("next")
}

func TestTopRestoresTheTerminal(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("peer", "top", "--addr", startAgent(t, "alpha", nil).HTTPAddr())
	cmd.Env = append(os.Environ(), "TERM=xterm", "PEER_CONFIG="+emptyFile(t))
	s := openTerminal(t, cmd)
	s.expect("alone:")
	_ = cmd.Process.Signal(syscall.SIGTERM)
	s.expect("\x1b[?1049l") // back from the alternate screen
	if got := s.code(); got != 0 {
		t.Errorf("peer top after SIGTERM: exit status %d, want 0", got)
	}
}

// Without a terminal, peer top fails with a usage error.
func TestTopWithoutTerminalIsAUsageError(t *testing.T) {
	t.Parallel()
	a := startAgent(t, "alpha", nil)
	out, err := exec.Command("peer", "top", "--addr", a.HTTPAddr()).CombinedOutput()
	if code := err.(*exec.ExitError).ExitCode(); code != exit.Usage {
		t.Errorf("peer top: exit status %d, want 64: %s", code, out)
	}
}

func TestTopRefusesADumbTerminal(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("peer", "top", "--addr", startAgent(t, "alpha", nil).HTTPAddr())
	cmd.Env = append(os.Environ(), "TERM=dumb", "PEER_CONFIG="+emptyFile(t))
	s := openTerminal(t, cmd)
	s.expect("not supported (TERM=dumb)")
	if got := s.code(); got != exit.Usage {
		t.Errorf("peer top: exit status %d, want 64", got)
	}
}
