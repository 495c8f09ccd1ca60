//go:build linux

package commandtest

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// startCandidateWith is like startCandidate, but runs the given COMMAND.
func (e *electionCluster) startCandidateWith(host string, flags []string, command ...string) *process {
	args := append([]string{"--addr=unix://" + e.agents[host].Socket()}, flags...)
	if host != "b" {
		args = append(args, "--redis=redis://"+e.redis.Addr())
	}
	p := peerElect(e, nil, append(append(args, "work", "--"), command...)...)
	e.Cleanup(func() {
		if e.Failed() {
			e.Logf("%s says\n%s", host, &p.errOut)
		}
	})
	return p.start()
}

// runningTerm returns the last term that recordTerm wrote for a shard, and whether its COMMAND is
// still running.
func (e *electionCluster) runningTerm(shard int) (t term, ok bool) {
	text, _ := os.ReadFile(filepath.Join(e.dir, strconv.Itoa(shard)))
	_, err := fmt.Sscan(string(text), &t.host, &t.pid, &t.port, &t.fence)
	return t, err == nil && isRunning(t.pid)
}

// awaitRunningOn waits until a COMMAND other than previous runs for a shard on host.
func (e *electionCluster) awaitRunningOn(shard int, host string, previous term) (now term) {
	e.Helper()
	testenv.Eventually(e, fmt.Sprint("a new COMMAND of shard ", shard, " runs on ", host), func() bool {
		var ok bool
		now, ok = e.runningTerm(shard)
		return ok && now.host == host && now.pid != previous.pid
	})
	return now
}

func (e *electionCluster) awaitStandbys(n int) {
	e.Helper()
	locks := lockClient(e, e.redis)
	testenv.Eventually(e, fmt.Sprint(n, " standbys wait"), func() bool { return len(inspect(e, locks, "work").Waiters) == n })
}

// A healthEndpoint serves the health checks of all shards. It does not respond to checks of a
// COMMAND that is marked as hung.
type healthEndpoint struct {
	url     string
	hung    atomic.Int64 // the PID of the hung COMMAND
	allHung atomic.Bool
	probes  atomic.Int64
}

func (e *electionCluster) startHealthEndpoint(shards int) *healthEndpoint {
	h := &healthEndpoint{}
	var listeners []net.Listener
	testenv.Eventually(e, "consecutive ports are free", func() bool {
		for _, l := range listeners {
			l.Close()
		}
		listeners = nil
		for range shards {
			l, err := net.Listen("tcp", "127.0.0.1:"+testenv.FreePort())
			if err != nil {
				return false
			}
			listeners = append(listeners, l)
		}
		port := func(i int) int { return listeners[i].Addr().(*net.TCPAddr).Port }
		return port(shards-1) == port(0)+shards-1
	})
	for shard, l := range listeners {
		server := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			h.probes.Add(1)
			if now, ok := e.runningTerm(shard); h.allHung.Load() || ok && int64(now.pid) == h.hung.Load() {
				<-r.Context().Done()
			}
		})}}
		server.Start()
		e.Cleanup(server.Close)
	}
	h.url = "http://" + listeners[0].Addr().String() + "/healthz"
	return h
}

// failoverFlags returns health check flags that are lenient enough not to fail a healthy COMMAND on
// a busy machine.
func (h *healthEndpoint) failoverFlags(more ...string) []string {
	return append(more, "--check="+h.url, "--failover-after=4s", "--check-interval=1s")
}

func TestUnhealthyLeaderFailsOver(t *testing.T) {
	for name, flags := range map[string][]string{"plain": nil, "with a service": {"--service=db", "--port=9000"}} {
		t.Run(name, func(t *testing.T) {
			e := newElectionCluster(t, "a", "b")
			health := e.startHealthEndpoint(1)
			a := e.startCandidate("a", health.failoverFlags(flags...)...)
			first := e.awaitRunningOn(0, "a", term{})
			e.startCandidate("b", health.failoverFlags(flags...)...)
			e.awaitStandbys(1)
			health.hung.Store(int64(first.pid))
			second := e.awaitRunningOn(0, "b", first)
			if second.fence <= first.fence || isRunning(first.pid) {
				t.Errorf("new leader %+v, old leader %+v (running: %v), want a higher fence and the old leader stopped", second, first, isRunning(first.pid))
			}
			testenv.Eventually(t, "it tells the reason", a.stderrContains("gives up work: its check has not passed for 4s"))
			e.awaitStandbys(1)
		})
	}
}

func TestFailoverWithoutAnotherHostRestartsLocally(t *testing.T) {
	for name, shards := range map[string]int{"a leader": 0, "a shard": 2} {
		t.Run(name, func(t *testing.T) {
			e := newElectionCluster(t, "a")
			health := e.startHealthEndpoint(max(shards, 1))
			flags := health.failoverFlags()
			if shards > 0 {
				flags = append(flags, fmt.Sprint("--shards=", shards))
			}
			e.startCandidate("a", flags...)
			last := max(shards-1, 0)
			bystander := e.awaitRunningOn(0, "a", term{})
			hung := e.awaitRunningOn(last, "a", term{})
			health.hung.Store(int64(hung.pid))
			e.awaitRunningOn(last, "a", hung)
			if shards > 0 && !isRunning(bystander.pid) {
				t.Error("the healthy shard was stopped")
			}
		})
	}
}

func TestOnlyTheUnhealthyShardFailsOver(t *testing.T) {
	e := newElectionCluster(t, "a", "b")
	health := e.startHealthEndpoint(4)
	e.startCandidate("a", health.failoverFlags("--shards=4")...)
	e.startCandidate("b", health.failoverFlags("--shards=4")...)
	before := e.awaitOwners("a", map[string]int{"a": 2, "b": 2})
	const shard = 3
	other := map[string]string{"a": "b", "b": "a"}[before[shard].host]
	health.hung.Store(int64(before[shard].pid))
	e.awaitRunningOn(shard, other, before[shard])
	for i, bystander := range before[:shard] {
		if !isRunning(bystander.pid) {
			t.Errorf("the healthy shard %d was stopped", i)
		}
	}
}

func TestFailingCheckDoesNotStopCommandIfFailoverIsOff(t *testing.T) {
	e := newElectionCluster(t, "a")
	health := e.startHealthEndpoint(1)
	a := e.startCandidate("a", "--check="+health.url, "--check-interval=500ms")
	leader := e.awaitRunningOn(0, "a", term{})
	testenv.Eventually(t, "the check has run three times", func() bool { return health.probes.Load() >= 3 })
	health.hung.Store(int64(leader.pid))
	testenv.Eventually(t, "it tells the failure", a.stderrContains("its check fails: no answer within 500ms"))
	health.hung.Store(0)
	testenv.Eventually(t, "it tells the recovery", a.stderrContains("its check passes again"))
	if !isRunning(leader.pid) {
		t.Error("COMMAND was stopped, want it to keep running while failover is off")
	}
}

// The agent must use --check-interval: at the default interval, 30 probes would take five minutes.
func TestCheckIntervalReachesTheAgent(t *testing.T) {
	e := newElectionCluster(t, "a")
	health := e.startHealthEndpoint(1)
	e.startCandidate("a", "--service=db", "--port=9000", "--check="+health.url, "--check-interval=100ms")
	testenv.Eventually(t, "the agent probes often", func() bool { return health.probes.Load() >= 30 })
}

func TestElectRejectsInvalidCheckAndPriorityFlags(t *testing.T) {
	t.Parallel()
	check := "--check tcp://" + freeAddr()
	for flags, want := range map[string]string{
		"--yield-on-drain=false --shards 2":                "always leave a drained host",
		"--failover-after 5s":                              "--failover-after needs --check",
		"--check-interval 5s":                              "--check-interval needs --check",
		check + " --failover-after 0":                      "want 300ms or more",
		check + " --check-interval 1ms":                    "want 100ms to 1h",
		check + " --check-interval 5s --failover-after 5s": "want less than --failover-after",
		"--check healthz":                                  `--check "healthz": want http://`,
		"--check http://127.0.0.1/ --shards 2":             "name the port of shard 0",
		"--priority -1":                                    "want 0 or more",
		"--priority 1 --shards 2":                          "--priority does not go with",
		"--priority 1 --slots 2":                           "--priority does not go with",
	} {
		p := peerElect(t, nil, strings.Fields(flags+" x -- true")...)
		if code := p.run(); code != exit.Usage || !p.stderrContains(want)() {
			t.Errorf("%s: exit status %d, want 64 and the reason: %s", flags, code, &p.errOut)
		}
	}
}
