package commandtest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// The reader of an agent's log stalls, and then closes the pipe. The agent keeps answering, reports
// the dropped lines, and exits cleanly.
func TestAgentKeepsRunningIfItsLogPipeBlocksOrCloses(t *testing.T) {
	testenv.NeedsUnix(t, "signals")
	t.Parallel()
	dir := testenv.ShortDir(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	cmd := exec.Command("peer", "agent", "--name", "solo", "--bind", "127.0.0.1:0", "--http", "none", "--socket", dir+"/s")
	cmd.Env = append(os.Environ(), "PEER_CONFIG="+emptyFile(t))
	cmd.Stderr = w
	// Fill the pipe before the agent writes its first line.
	if err := w.SetWriteDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	for err == nil {
		_, err = w.Write(make([]byte, 1024))
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	w.Close()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	defer cmd.Process.Kill() //nolint:errcheck // it has ended, but for a test that failed

	agent, err := api.NewClient(dir + "/s")
	if err != nil {
		t.Fatal(err)
	}
	// until waits for a status that satisfies f. Each SIGHUP makes the agent log another line.
	until := func(what string, f func(api.Status) bool) {
		t.Helper()
		for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			select {
			case err := <-ended:
				t.Fatalf("while waiting until %s, the agent exited: %v", what, err)
			default:
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			s, err := agent.Status(ctx)
			cancel()
			if err == nil && f(s) {
				return
			}
			if err == nil { // the agent has installed its signal handlers by now
				_ = cmd.Process.Signal(syscall.SIGHUP)
			}
		}
		t.Fatalf("timed out waiting until %s", what)
	}
	answers := 0
	until("the agent responds while nobody reads its log", func(api.Status) bool { answers++; return answers > 20 })
	r.Close()
	until("the status reports the unread log", func(s api.Status) bool {
		for _, w := range s.Warnings {
			if w.Code == "log_dropped" && strings.Contains(w.Text, "were dropped") {
				return true
			}
		}
		return false
	})
	_ = cmd.Process.Signal(syscall.SIGTERM)
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("the agent exited with %v, want success", err)
		}
	case <-time.After(20 * time.Second):
		t.Error("the agent did not exit within 20s")
	}
}
