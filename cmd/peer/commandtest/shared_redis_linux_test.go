package commandtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// sharedRedis is a new agent, and a Redis that logs every command.
type sharedRedis struct {
	*testing.T
	addr  string
	agent *agent.Agent
	env   []string
}

func newSharedRedis(t *testing.T) sharedRedis {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t, "--slowlog-log-slower-than", "0", "--slowlog-max-len", "100000")
	a := startAgent(t, "here", func(c *agent.Config) { c.Redis.URL = "redis://" + r.Addr() })
	file := filepath.Join(t.TempDir(), "peer.yaml")
	settings := fmt.Sprintf("redis: {url: 'redis://%s'}\nhttp: {addr: %q, socket: %q}\n", r.Addr(), a.HTTPAddr(), a.Socket())
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	return sharedRedis{t, r.Addr(), a, []string{"PEER_CONFIG=" + file, "PEER_HTTP_ADDR="}}
}

func (s sharedRedis) peer(line string, more ...string) *process {
	p := peerLock(s, nil)
	p.Args = append(strings.Fields("peer "+line), more...)
	p.Env = append(p.Env, s.env...)
	return p
}

func (s sharedRedis) run(line string) {
	s.Helper()
	if p := s.peer(line); p.run() != 0 {
		s.Fatalf("peer %s failed: %s", line, &p.errOut)
	}
}

// tell runs a command in Redis, and returns the reply with one value on each line.
func (s sharedRedis) tell(command string) string {
	out, err := exec.Command("redis-cli", strings.Fields("-e -u redis://"+s.addr+" "+command)...).CombinedOutput()
	if err != nil {
		s.Fatalf("%s: %v: %s", command, err, out)
	}
	return string(out)
}

// scans counts the scans so far, each of which begins with the cursor 0.
func (s sharedRedis) scans() int {
	return strings.Count(s.tell("slowlog get 100000"), "\nscan\n0\nmatch\n")
}

func TestOrdinaryWorkNeverScansRedis(t *testing.T) {
	s := newSharedRedis(t)
	for _, line := range []string{
		"lock --wait 0 --at-least 5m --connect-wait 2m --expect 1h nightly -- true", "locks nightly", "history",
		"elect leader -- true", "shards", "services register web --port 80", "next web", "watch --once --members -- true",
		"drain", "services register db --port 81", "undrain", "health --ready", "event deploy", "status", "status -o json",
	} {
		s.run(line)
	}
	events := s.peer("events").start()
	handler := s.peer("watch --event deploy -- echo handled").start()
	testenv.Eventually(t, "both commands have seen an event", func() bool {
		s.run("event deploy")
		return events.out.Len() > 0 && handler.out.Len() > 0
	})
	web, err := balance.Start(balance.Config{Service: "web", Agent: s.agent.HTTPAddr()})
	if err != nil {
		t.Fatal(err)
	}
	defer web.Close()
	if err := web.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range agentClient(t, s.agent).FollowMembers(t.Context(), api.MembersQuery{}, api.FollowOptions{}) {
		break
	}
	s.run("leave")
	if scans := s.scans(); scans != 0 {
		t.Errorf("Redis was scanned %d times, want 0", scans)
	}
}

func TestListOfLocksScansOnce(t *testing.T) {
	s := newSharedRedis(t)
	s.run("locks")
	if scans := s.scans(); scans != 1 {
		t.Errorf("Redis was scanned %d times, want 1", scans)
	}
	if !strings.Contains(s.tell("slowlog get 100000"), "\ncount\n10000\n") {
		t.Error("peer locks did not scan in steps of 10,000 keys")
	}
}

func TestWaitingDrainListsTheLocksOnce(t *testing.T) {
	s := newSharedRedis(t)
	leader := s.peer("elect --shards 1 work -- sh -c", "echo leading; exec sleep 600").start()
	testenv.Eventually(t, "the only candidate leads", func() bool { return leader.out.Len() > 0 })
	drain := s.peer("drain --until-stopped --wait 2s")
	code := drain.run()
	if scans := s.scans(); code != 75 || scans != 1 {
		t.Errorf("peer drain caused %d scans and exited with %d, want 1 and 75: %s", scans, code, &drain.errOut)
	}
}

// Redis drops a paused command when its client disconnects, so peer has to outlast the pause.
func TestElectStoppedDuringAWritePauseReleasesItsShards(t *testing.T) {
	s := newSharedRedis(t)
	candidate := s.peer("elect --shards 3 --ttl 5m work -- sh -c", "echo leading; exec sleep 600").realTimeouts().start()
	testenv.Eventually(t, "all shards run", func() bool { return strings.Count(candidate.out.String(), "leading") == 3 })
	s.tell("client pause 1800 write")
	candidate.Process.Signal(syscall.SIGTERM)
	candidate.code()
	for shard := range 3 {
		s.run(fmt.Sprintf("lock --wait 5s work/%d -- true", shard))
	}
}
