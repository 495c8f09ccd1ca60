package redisadmin_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster/redishosts"
)

// startAgent starts an agent that is a cluster of its own.
func (c *cluster) startAgent(h *host) {
	settings, err := os.ReadFile(h.Path("peer.yaml"))
	if err != nil {
		c.t.Fatal(err)
	}
	h.Write("peer.yaml", fmt.Sprintf("%sname: %s\nbind: 127.0.0.1:7946\ndata_dir: %s\nhttp: {socket: %s}\n", settings, h.Name, h.Path("state"), h.Path("peer.sock")))
	if _, err := testenv.StartProcess(h.Peer("agent")); err != nil {
		c.t.Fatal(err)
	}
	c.await("the agent on "+h.Name+" responds", func() bool { return h.Peer("members").Run() == nil })
}

func (c *cluster) wantDrained(h *host, want bool) {
	c.t.Helper()
	out, _ := h.Peer("status", "-o", "json").Output() // a missing server may make it fail
	if got := strings.Contains(strings.ReplaceAll(string(out), " ", ""), `"draining":true`); got != want || len(out) == 0 {
		c.t.Errorf("the status of %s is %s, want draining = %v", h.Name, out, want)
	}
}

func isPrimary(h *host) bool { return strings.Contains(h.Info(redishosts.Redis), "role:master") }

func TestDrainForRebootMovesThePrimary(t *testing.T) {
	slow.Test(t)
	c := startCluster(t)
	c.wantHealthy()
	c.startAgent(c.a)
	c.peer(c.a, 0, "drain", "--for-reboot")
	if isPrimary(c.a) {
		t.Error("the primary is still on a, want it on another host")
	}
	c.wantDrained(c.a, true)
	if files := c.configuration(); strings.Contains(files, "min-replicas-to-write") {
		t.Errorf("the saved settings are\n%s\nwant no min-replicas-to-write", files)
	}
}

func TestHostThatLocksNeedIsNotReadyToStop(t *testing.T) {
	slow.Test(t)
	c := startCluster(t)
	c.wantHealthy()
	c.startAgent(c.a)
	c.c.Crash()
	c.await("the primary has lost a replica", func() bool { return strings.Contains(c.a.Info(redishosts.Redis), "connected_slaves:1") })

	const shortage = "locks would stop without this host"
	if out := c.peer(c.a, exit.Timeout, "drain", "--for-reboot", "--wait", "3s"); !strings.Contains(out, shortage) || !isPrimary(c.a) {
		t.Errorf("the drain printed %q, want %q and no switch", out, shortage)
	}
	c.wantDrained(c.a, false)

	if out := c.peer(c.a, exit.Timeout, "redis", "switch"); !strings.Contains(out, shortage) || isPrimary(c.a) || !isPrimary(c.b) {
		t.Errorf("the switch printed %q, want %q and the primary on b", out, shortage)
	}
}
