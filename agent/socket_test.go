//go:build unix

package agent_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestAgentTouchesItsAliveFile(t *testing.T) {
	t.Parallel()
	a := start(t, nil)
	alive := a.Socket() + ".alive"
	socket := a.Socket() + ".link" // outlasts the socket's removal
	if err := os.Link(a.Socket(), socket); err != nil {
		t.Fatal(err)
	}
	past := time.Unix(1, 0)
	backdate := func(path string) {
		if err := os.Chtimes(path, past, past); err != nil {
			t.Fatal(err)
		}
	}
	touched := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.ModTime().After(past)
	}
	backdate(socket)
	backdate(alive)
	testenv.Eventually(t, "the agent touches the file", func() bool { return touched(alive) })
	if touched(socket) {
		t.Error("the socket's modification time changed while the agent was running")
	}
	backdate(alive)
	if err := a.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !touched(alive) || !touched(socket) {
		t.Errorf("Stop updated the modification time of the alive file = %v, of the socket = %v; want both true", touched(alive), touched(socket))
	}
}

// Startup fails on the gossip port after the socket has been opened. Clients must not conclude that
// an agent ran.
func TestFailedAgentStartIsNotCountedAsRecentRun(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(testenv.ShortDir(t), "peer", "peer.sock")
	if err := os.Mkdir(filepath.Dir(socket), 0o755); err != nil {
		t.Fatal(err)
	}
	a, err := agent.Start(agent.Config{Name: "b", Bind: start(t, nil).GossipAddr(), HTTP: agent.HTTPConfig{Addr: "none", Socket: socket}})
	if err == nil {
		a.Kill()
		t.Fatal("Start on a gossip port in use succeeded, want an error")
	}
	if restart.RanRecently(socket) {
		t.Error("RanRecently = true after a failed start, want false")
	}
}
