//go:build linux

package commandtest

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// An electionCluster is a set of agents that share one Redis. Its candidates campaign for "work".
type electionCluster struct {
	*testing.T
	redis  *testredis.Server
	agents map[string]*agent.Agent
	dir    string
}

// A term describes one run of a leader's or a shard's COMMAND, as recordTerm writes it.
type term struct {
	host      string
	pid, port int
	fence     uint64
}

// recordTerm is a COMMAND that writes its term to a file named after its shard. It holds a file lock
// for the shard, to detect a second owner.
const recordTerm = `cd "$0"; s=${PEER_SHARD:-0}; exec 9>lock$s; flock -n 9 || echo $s >>twice
	echo $1 $$ ${PEER_PORT:-0} $PEER_LOCK_FENCE >$s; exec sleep 600`

func newElectionCluster(t *testing.T, hosts ...string) *electionCluster {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "flock")
	e := &electionCluster{t, testredis.StartAny(t), map[string]*agent.Agent{}, t.TempDir()}
	for _, host := range hosts {
		e.startAgent(host, "")
		testenv.Eventually(t, host+" has compared its Redis with that of the others", func() bool {
			return !e.agents[host].Status(t.Context()).Locks.Backend.Uncompared
		})
	}
	t.Cleanup(func() {
		if twice, err := os.ReadFile(filepath.Join(e.dir, "twice")); err == nil {
			t.Errorf("two COMMANDs ran at once for the shards %s", twice)
		}
	})
	return e
}

func (e *electionCluster) startAgent(host, socket string) {
	e.agents[host] = startAgent(e, host, func(c *agent.Config) {
		c.Redis.URL = "redis://" + e.redis.Addr()
		c.DNS.Addr = "127.0.0.1:0"
		if socket != "" {
			c.HTTP.Socket = socket
		}
		for other, a := range e.agents {
			if other != host {
				c.Join = append(c.Join, a.GossipAddr())
			}
		}
	})
}

// startCandidate starts a candidate that runs recordTerm. The candidate on host b takes its locks
// through its agent, and the others directly in Redis.
func (e *electionCluster) startCandidate(host string, flags ...string) *process {
	if host != "b" {
		flags = append(flags, "--redis=redis://"+e.redis.Addr())
	}
	p := peerElect(e, nil, append(flags, "--addr=unix://"+e.agents[host].Socket(), "work", "--", "sh", "-c", recordTerm, e.dir, host)...)
	e.Cleanup(func() {
		if e.Failed() {
			e.Logf("%s says\n%s", host, &p.errOut)
		}
	})
	return p.start()
}

func (e *electionCluster) runPeer(host string, args ...string) string {
	_, out, _ := runInProcess(e, []string{"PEER_HTTP_ADDR=unix://" + e.agents[host].Socket()}, args...)
	return strings.TrimSpace(out)
}

// awaitOwners waits until each host runs the wanted number of COMMANDs, and the agent seenBy agrees.
func (e *electionCluster) awaitOwners(seenBy string, want map[string]int) (terms []term) {
	e.Helper()
	client := agentClient(e, e.agents[seenBy])
	testenv.Eventually(e, fmt.Sprint("the owners are ", want), func() bool {
		set, _ := client.ShardSet(e.Context(), "work")
		got := map[string]int{}
		terms = make([]term, len(set.Shards))
		for i, s := range set.Shards {
			text, _ := os.ReadFile(filepath.Join(e.dir, strconv.Itoa(i)))
			t := &terms[i]
			if _, err := fmt.Sscan(string(text), &t.host, &t.pid, &t.port, &t.fence); err != nil || !isRunning(t.pid) || s.Node != t.host || s.Fence != t.fence {
				return false
			}
			got[t.host]++
		}
		return maps.Equal(got, want)
	})
	return terms
}

func TestElectRebalancesShardsWithOneWorkerPerShard(t *testing.T) {
	e := newElectionCluster(t, "a", "b", "c")
	flags := []string{"--shards=6", "--service=mail", "--port=9000"}
	a := e.startCandidate("a", flags...)
	e.awaitOwners("a", map[string]int{"a": 6})
	b := e.startCandidate("b", flags...)
	terms := e.awaitOwners("a", map[string]int{"a": 3, "b": 3})
	moves := func(what string, n int, want map[string]int) {
		t.Helper()
		before := terms
		terms = e.awaitOwners("a", want)
		for i, now := range terms {
			if now.pid != before[i].pid {
				n--
			}
			if now.fence < before[i].fence || now.port != 9000+i {
				t.Errorf("%s: shard %d changed from %+v to %+v, want no lower fence and port 9000 plus the shard", what, i, before[i], now)
			}
		}
		if n != 0 {
			t.Errorf("%s: actual minus expected shard moves = %d, want 0", what, -n)
		}
	}
	all := map[string]int{"a": 2, "b": 2, "c": 2}
	c := e.startCandidate("c", flags...)
	moves("join", 2, all)
	got := e.runPeer("a", "next", "--policy=owner", "--key=anna", "mail")
	if want := fmt.Sprint("127.0.0.1:", 9000+api.ShardOf("anna", 6)); got != want {
		t.Errorf("the owner of a key is at %q, want %s", got, want)
	}
	if p := e.startCandidate("c", "--shards=5"); p.code() != exit.Config || !p.stderrContains("5 here, 6 on")() {
		t.Errorf("peer elect with a conflicting --shards: exit status %d, want 78 and both counts: %s", p.code(), &p.errOut)
	}
	e.runPeer("b", "drain")
	moves("drain", 2, map[string]int{"a": 3, "c": 3})
	e.runPeer("b", "undrain")
	moves("undrain", 2, all)

	for _, term := range terms {
		_ = syscall.Kill(term.pid, syscall.SIGKILL)
		testenv.Eventually(t, "the worker is dead", func() bool { return !isRunning(term.pid) })
	}
	killed := terms
	moves("killed workers", 6, all)
	for i := range terms {
		if terms[i].fence != killed[i].fence {
			t.Errorf("shard %d has a new fence, want its worker restarted under the same lock", i)
		}
	}

	socket := e.agents["c"].Socket()
	_ = e.agents["c"].Stop(t.Context())
	e.startAgent("c", socket)
	terms = e.awaitOwners("c", all)

	_ = c.Process.Kill()
	moves("kill -9", 2, map[string]int{"a": 3, "b": 3})
	_ = b.Process.Signal(syscall.SIGTERM)
	moves("stop", 3, map[string]int{"a": 6})
	_ = a.Process.Signal(syscall.SIGINT)
	if b.code() != 128+15 || a.code() != 128+2 || isRunning(terms[0].pid) {
		t.Errorf("candidates \"b\" and \"a\" exited with %d and %d (want 143 and 130); worker running = %v (want false)", b.code(), a.code(), isRunning(terms[0].pid))
	}
}

// With the example configuration, HAProxy sends every request to the leader.
func TestExampleHAProxySendsEveryRequestToTheLeader(t *testing.T) {
	slow.Full(t)
	e := newElectionCluster(t, "a", "b")
	haproxy := requireTool(t, "haproxy")
	locks := lockClient(t, e.redis)
	stand := func(host string) *process {
		return e.startCandidate(host, "--service=web", fmt.Sprint("--port=", startBackend(t, host).port))
	}
	waits := func() {
		t.Helper()
		testenv.Eventually(t, "the candidate campaigns", func() bool { return len(inspect(t, locks, "work").Waiters) == 1 })
	}
	stand("a")
	first := e.awaitOwners("b", map[string]int{"a": 1})
	e.runPeer("a", "drain") // a keeps leading, because there is no standby
	e.runPeer("b", "drain")
	b := stand("b")
	waits()
	e.runPeer("a", "undrain")
	addr := freeAddr()
	cfg, _ := haproxyExample(t, e.agents["b"].DNSAddr(), addr)
	startTool(t, haproxy, "-db", "-f", cfg)
	awaitBackends(t, addr, "a")
	if now := e.awaitOwners("b", map[string]int{"a": 1}); now[0] != first[0] {
		t.Errorf("the leader changed from %+v to %+v, want no change while all candidates are drained", first, now)
	}
	e.runPeer("b", "undrain")
	e.runPeer("a", "drain")
	awaitBackends(t, addr, "b")
	e.awaitOwners("a", map[string]int{"b": 1})
	e.runPeer("a", "undrain")
	waits() // a is still a candidate
	_ = b.Process.Kill()
	awaitBackends(t, addr, "a")
}

func TestElectRejectsInvalidFlags(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{
		"--shards 0":                           "want 1 to 256",
		"--shards 257":                         "want 1 to 256",
		"--shards 2 --slots 2":                 "--slots does not go with",
		"--service s --port 1 --slots 2":       "--slots does not go with",
		"--port 80":                            "go with --service",
		"--service s":                          "needs --port",
		"--service s --port 65530 --shards 12": "want a port up to 65524",
	} {
		p := peerElect(t, nil, strings.Fields(flags+" x -- true")...)
		if code := p.run(); code != exit.Usage || !p.stderrContains(want)() {
			t.Errorf("%s: exit status %d, want 64 and the reason: %s", flags, code, &p.errOut)
		}
	}
}

// A shard owner's agent is replaced by an agent with a different name, as happens in a new pod. The
// workers keep running and are announced under the new name.
func TestShardWorkersSurviveAnAgentRename(t *testing.T) {
	for via, flags := range map[string]func(e *electionCluster) []string{
		"agent": func(*electionCluster) []string { return nil },
		"redis": func(e *electionCluster) []string { return []string{"--redis=redis://" + e.redis.Addr()} },
	} {
		t.Run(via, func(t *testing.T) {
			e := newElectionCluster(t, "old", "other")
			socket := e.agents["old"].Socket()
			args := append(flags(e), "--addr=unix://"+socket, "--ttl=1m", "--shards=2", "--service=db", "--port=9000", "--at=192.0.2.7")
			peerElect(t, nil, append(args, "work", "--", "sh", "-c", recordTerm, e.dir, "old")...).start()
			before := e.awaitOwners("other", map[string]int{"old": 2})
			if err := e.agents["old"].Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
			delete(e.agents, "old")
			e.startAgent("new", socket)
			testenv.Eventually(t, "both shards are found at their own address", func() bool {
				return e.runPeer("other", "services", "db", "-o", "template={{range .instances}}{{.node}} {{.addr}},{{end}}") == "new 192.0.2.7,new 192.0.2.7,"
			})
			testenv.Eventually(t, "the new name is listed", func() bool {
				holds := inspect(t, lockClient(t, e.redis), api.RosterLock("work")).Holds
				return len(holds) == 1 && holds[0].Node == "new"
			})
			if !isRunning(before[0].pid) || !isRunning(before[1].pid) {
				t.Error("a shard worker was stopped, want it to survive the agent's rename")
			}
		})
	}
}

func TestHealthReportsTheLocalCandidate(t *testing.T) {
	e := newElectionCluster(t, "a", "b", "c")
	awaitProbe := func(host, election string, want int, says string) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprintf("the probe of %s on %s exits with %d", election, host, want), func() bool {
			code, out, _ := runInProcess(t, nil, "health", "--addr=unix://"+e.agents[host].Socket(), "--election", election)
			return code == want && strings.Contains(out, says)
		})
	}
	awaitProbe("a", "work", 2, "a has no candidate")
	e.startCandidate("a", "--shards=1")
	e.awaitOwners("c", map[string]int{"a": 1})
	e.startCandidate("b", "--shards=1")
	awaitProbe("a", "work", 0, "ready")
	awaitProbe("b", "work", 0, "ready")
	awaitProbe("c", "work", 2, "c has no candidate")

	// In an election without shards, failures on one host do not affect another host's health
	// either.
	peerElect(t, nil, "--addr=unix://"+e.agents["a"].Socket(), "--restart", "plain", "--", "false").start()
	awaitProbe("a", "plain", 2, "keep failing")
	peerElect(t, nil, "--addr=unix://"+e.agents["b"].Socket(), "--restart", "plain", "--", "sleep", "600").start()
	awaitProbe("b", "plain", 0, "ready")
}
