//go:build linux

package commandtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// `peer drain --until-stopped` waits for a COMMAND that has received TERM but is slow to exit.
func TestDrainWaitsForCommand(t *testing.T) {
	e := newElectionCluster(t, "a", "b")
	const slowToStop = `cd "$0"; trap ': >stopping; until [ -e stop ]; do sleep 0.05; done; : >ended; exit' TERM
		: >runs; while :; do sleep 0.05; done`
	exists := func(name string) func() bool {
		return func() bool {
			_, err := os.Stat(filepath.Join(e.dir, name))
			return err == nil
		}
	}
	addr := "--addr=unix://" + e.agents["a"].Socket()
	peerElect(t, nil, addr, "--ttl=2m", "--grace=30s", "work", "--", "sh", "-c", slowToStop, e.dir).start()
	testenv.Eventually(t, "a leads", exists("runs"))
	e.startCandidate("b")
	e.awaitStandbys(1)
	e.runPeer("a", "drain")
	testenv.Eventually(t, "COMMAND has got TERM", exists("stopping"))
	code, _, said := runInProcess(t, nil, "drain", addr, "--until-stopped", "--wait=1ms")
	if code != 75 || !strings.Contains(said, "still running on a: work") {
		t.Errorf("peer drain while COMMAND stops: exit status %d, want 75 and a list of the jobs still running: %s", code, said)
	}
	if err := os.WriteFile(filepath.Join(e.dir, "stop"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, said = runInProcess(t, nil, "drain", addr, "--until-stopped", "--wait=1m")
	if code != 0 || !exists("ended")() {
		t.Errorf("peer drain: exit status %d, want 0 after COMMAND has exited: %s", code, said)
	}
}

func TestDrainDoesNotWaitForALeaderThatCannotMove(t *testing.T) {
	for name, tt := range map[string]struct {
		start      func(c drainCluster)
		hasStandby bool
	}{
		"no standby":    {func(c drainCluster) { c.startCandidate("a") }, false},
		"no agent":      {func(c drainCluster) { c.candidateWithoutAgent("a").start() }, true},
		"ignores drain": {func(c drainCluster) { c.startCandidate("a", "--yield-on-drain=false") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newDrainCluster(t)
			tt.start(c)
			leader := c.awaitRunningOn(0, "a", term{})
			if tt.hasStandby {
				c.startCandidate("b")
				c.awaitStandbys(1)
			}
			c.wantDrain(0, "a still holds work:", "--until-stopped", "--wait=1m")
			c.awaitOwners("b", map[string]int{"a": 1})
			if !isRunning(leader.pid) {
				t.Error("the leader was stopped")
			}
		})
	}
}

func TestLeaderIsAnnouncedOnceItsAgentStarts(t *testing.T) {
	e := newElectionCluster(t, "a", "b")
	socket := e.agents["a"].Socket()
	if err := e.agents["a"].Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	e.startCandidate("a")
	leader := e.awaitRunningOn(0, "a", term{})
	e.startCandidate("b")
	e.awaitStandbys(1)
	e.startAgent("a", socket)
	e.awaitOwners("a", map[string]int{"a": 1})
	e.runPeer("a", "drain")
	e.awaitRunningOn(0, "b", leader)
}

// drainCluster is two agents, and commands that use the one on a.
type drainCluster struct {
	*electionCluster
	env []string
}

func newDrainCluster(t *testing.T) drainCluster {
	e := newElectionCluster(t, "a", "b")
	return drainCluster{e, []string{"PEER_HTTP_ADDR=unix://" + e.agents["a"].Socket()}}
}

func (c drainCluster) isDrained() bool { return c.agents["a"].Status(c.Context()).Node.Draining }

func (c drainCluster) wantDrain(wantCode int, wantText string, flags ...string) {
	c.Helper()
	code, _, said := runInProcess(c.T, c.env, append([]string{"drain"}, flags...)...)
	if code != wantCode || !strings.Contains(said, wantText) {
		c.Errorf("peer drain %v exits with %d and says %q, want %d and %q", flags, code, said, wantCode, wantText)
	}
}

func TestDrainForRebootWaitsForAHolderAndEndsIfItFails(t *testing.T) {
	c := newDrainCluster(t)
	holder := peerLock(t, nil, "--addr=unix://"+c.agents["a"].Socket(), "--at-least=1h", "backup", "--",
		"sh", "-c", `echo began; until [ -e "$0/stop" ]; do sleep 0.05; done`, c.dir).start()
	testenv.Eventually(t, "the backup runs", func() bool { return holder.out.Len() > 0 })
	c.wantDrain(75, "still running on a: backup", "--for-reboot", "--wait=1ms")
	if c.isDrained() {
		t.Error("the host is still drained after the command has failed")
	}
	c.wantDrain(0, "", "--reason=repair")
	c.wantDrain(75, "the drain stays in effect", "--for-reboot", "--wait=1ms")
	if !c.isDrained() {
		t.Error("the failed command has ended an ordinary drain")
	}
	if err := os.WriteFile(filepath.Join(c.dir, "stop"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.wantDrain(0, "", "--for-reboot", "--wait=1m")
}

// The holder of "first" keeps the drain waiting until the job "second" runs.
func TestDrainWaitsForAJobThatStartsLater(t *testing.T) {
	for _, schedule := range []string{"--at-least=3s", "--expect=* * * * *"} {
		t.Run(schedule, func(t *testing.T) {
			c := newDrainCluster(t)
			start := func(script string, args ...string) *process {
				p := peerLock(t, nil)
				p.Args = slices.Concat([]string{"peer"}, args, []string{"--", "sh", "-c", script, c.dir})
				p.Env = append(p.Env, c.env...)
				p.start()
				testenv.Eventually(t, "the command runs", func() bool { return p.out.Len() > 0 })
				return p
			}
			start(`echo began; until [ -e "$0/second" ]; do sleep 0.05; done`, "lock", "first")
			drain := peerLock(t, nil)
			drain.Args = []string{"peer", "drain", "--until-stopped", "--addr=unix://" + c.agents["a"].Socket()}
			drain.start()
			testenv.Eventually(t, "the drain waits", drain.stderrContains("still running on a: first"))
			start(`echo began; sleep 1; : >"$0/second"; until [ -e "$0/stop" ]; do sleep 0.05; done`, "job", schedule, "second")
			testenv.Eventually(t, "the drain waits for the job", drain.stderrContains("still running on a: second"))
			if err := os.WriteFile(filepath.Join(c.dir, "stop"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if code := drain.code(); code != 0 {
				t.Errorf("exit status %d, want 0: %s", code, &drain.errOut)
			}
		})
	}
}

func TestDrainDoesNotWaitForTheLocksThatItRunsUnder(t *testing.T) {
	c := newDrainCluster(t)
	p := peerLock(t, nil, "outer", "--", "peer", "lock", "inner", "--", "peer", "drain", "--until-stopped", "--wait=10s")
	p.Env = append(p.Env, c.env...)
	if code := p.run(); code != 0 {
		t.Errorf("exit status %d, want 0: %s", code, &p.errOut)
	}
}

func TestWaitingDrainKeepsTheLastInstanceInRotation(t *testing.T) {
	c := newDrainCluster(t)
	eligible := func(want int) {
		testenv.Eventually(t, "a knows both instances", func() bool {
			web, _ := agentClient(t, c.agents["a"]).Service(t.Context(), "web", api.ServicesQuery{})
			return len(web.Instances) == 2 && web.Eligible == want
		})
	}
	c.runPeer("a", "services", "register", "solo", "--port=1")
	c.runPeer("a", "services", "register", "web", "--port=2")
	c.runPeer("b", "services", "register", "web", "--port=3")
	c.runPeer("b", "drain")
	eligible(1)
	c.wantDrain(75, "the last instance in rotation of web,", "--until-stopped", "--wait=1ms")
	if c.isDrained() {
		t.Error("the last instance was drained")
	}
	c.wantDrain(0, "", "--service=solo", "--until-stopped", "--wait=1ms")
	c.runPeer("b", "undrain")
	eligible(2)
	c.wantDrain(0, "", "--until-stopped", "--wait=1m")
}

func TestJobOnADrainedHostRunsOnlyAfterAHeadStart(t *testing.T) {
	c := newDrainCluster(t)
	c.runPeer("a", "drain")
	began := time.Now()
	cmd := exec.Command("peer", "job", "--at-least=3s", "report", "--", "echo", "ran")
	cmd.Env = append(os.Environ(), c.env...)
	out, err := cmd.CombinedOutput()
	if took := time.Since(began); err != nil || string(out) != "ran\n" || took < time.Second {
		t.Errorf("the job printed %q and ended with %v after %v, want it to run after a third of --at-least", out, err, took)
	}
}
