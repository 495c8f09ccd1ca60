package servertest_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Three hosts run peer elect and peer watch --lock. The primary is killed 100 times while one
// watcher holds the lock and the others wait. Every handler must run, and the leader must not
// change.
func TestElectAndWatchSurviveRedisFailovers(t *testing.T) {
	slow.Long(t)
	p := startFailoverSet(t)
	hosts := startAgents(t, 3)
	leader := testenv.NewSection(t)
	reload := testenv.NewSection(t)
	for _, h := range hosts {
		for _, args := range [][]string{
			leader.Args(time.Hour, "elect", "--restart", "--redis", p.url(), "office"),
			reload.Args(300*time.Millisecond, "watch", "--lock", "reload", "--redis", p.url(), "--event", "go"),
		} {
			h.start(args...)
		}
	}
	entered := func(s *testenv.Section, n int) {
		p.await(fmt.Sprint(n, " have entered"), func() bool { return s.Entries() >= n })
	}
	entered(leader, 1)
	time.Sleep(2 * time.Second) // watch ignores the events before its start
	var delays []time.Duration
	for i := range 100 {
		// Wait for the replica to catch up. If it missed a release, that lock would stay held for
		// its TTL after the failover.
		admin := p.primary.Admin().Conn()
		admin.Incr(t.Context(), "written")
		if n, err := admin.Wait(t.Context(), 1, time.Minute).Result(); n != 1 {
			t.Fatal("the replica is behind: ", err)
		}
		if output, err := hosts[0].command("event", "go").CombinedOutput(); err != nil {
			t.Fatalf("peer event: %v\n%s", err, output)
		}
		entered(reload, 3*i+1)
		_, promoted := p.failover()
		entered(reload, 3*i+2)
		delays = append(delays, time.Since(promoted).Round(time.Millisecond))
		t.Logf("failover %d: the next one began %v after the promotion", i+1, delays[i])
		entered(reload, 3*i+3)
		p.rejoin()
	}
	if n := leader.Entries(); n != 1 {
		t.Errorf("%d leaders, want one throughout", n)
	}
	slices.Sort(delays)
	t.Logf("watch went on after %v (median), %v (p90), %v (most)", delays[50], delays[90], delays[99])
}

// agentHost runs the peer binary beside one agent. The tests of this package do not link the agent.
type agentHost struct {
	t      *testing.T
	socket string
}

func (h agentHost) command(args ...string) *exec.Cmd {
	cmd := exec.Command(testenv.Binary(h.t), args...)
	cmd.Env = append(testenv.CleanEnv(), "PEER_HTTP_ADDR=unix://"+h.socket, "PEER_CONFIG="+os.DevNull)
	return cmd
}

// start runs a command until the test ends.
func (h agentHost) start(args ...string) {
	cmd := h.command(args...)
	ended, err := testenv.StartProcess(cmd)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		cmd.Process.Kill()
		<-ended
	})
}

// startAgents starts n agents with these extra flags, and waits until they form a cluster.
func startAgents(t *testing.T, n int, flags ...string) []agentHost {
	var hosts []agentHost
	var seeds []string
	for i := range n {
		h := agentHost{t, filepath.Join(testenv.ShortDir(t), "peer.sock")}
		bind := "127.0.0.1:" + testenv.FreePort()
		h.start(slices.Concat([]string{
			"agent", "--name", fmt.Sprint("host-", i), "--bind", bind, "--gossip-insecure",
			"--socket", h.socket, "--http", "127.0.0.1:" + testenv.FreePort(),
		}, seeds, flags)...)
		hosts = append(hosts, h)
		seeds = append(seeds, "--join", bind)
	}
	deadline := time.Now().Add(time.Minute)
	for _, h := range hosts {
		for {
			states, _ := h.command("members", "-o", "template={{.state}}").Output() // it fails until the agent is up
			if strings.Count(string(states), "alive") == n {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("the cluster has not converged: %s", states)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	return hosts
}
