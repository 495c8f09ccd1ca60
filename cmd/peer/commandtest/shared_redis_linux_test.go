package commandtest

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/scanning"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testenv"
	"github.com/peerhq/peer/testcluster/testredis"
)

// sharedRedis is a new agent, whose first scan is due, and a Redis that logs every command.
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

var firstScanStep = regexp.MustCompile(`\nscan\n0\nmatch\n.*\ncount\n(\d+)\n`)

// scans counts the scans so far, by the size of their steps.
func (s sharedRedis) scans() (small, large int) {
	for _, m := range firstScanStep.FindAllStringSubmatch(s.tell("slowlog get 100000"), -1) {
		if step, _ := strconv.Atoi(m[1]); step < 10_000 {
			small++
		} else {
			large++
		}
	}
	return small, large
}

// awaitQuickPing waits until the agent knows that Redis is near, which a busy machine can hide.
func (s sharedRedis) awaitQuickPing() {
	client := agentClient(s, s.agent)
	testenv.Eventually(s, "a ping takes under 3 ms", func() bool {
		status, _ := client.Status(scanning.Skip(s.Context()))
		return status.Locks.Backend.LatencyMS != nil && *status.Locks.Backend.LatencyMS < 3
	})
}

func TestOrdinaryWorkNeverScansRedis(t *testing.T) {
	s := newSharedRedis(t)
	for _, line := range []string{
		"lock --wait 0 --at-least 5m --connect-wait 2m --expect 1h nightly -- true", "locks nightly", "history",
		"elect leader -- true", "services register web --port 80", "next web", "watch --once --members -- true",
		"drain", "services register db --port 81", "undrain", "health --ready", "event deploy",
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
	if small, large := s.scans(); small+large != 0 {
		t.Errorf("Redis was scanned %d times, want 0", small+large)
	}
}

func TestOnlyListsOfLocksScanInLargeSteps(t *testing.T) {
	for _, tt := range []struct {
		trigger      string // a command or a path
		small, large int
	}{{"status", 1, 0}, {"shards", 1, 0}, {"/v1/status", 1, 0}, {"/metrics", 1, 0}, {"locks", 0, 1}} {
		t.Run(tt.trigger, func(t *testing.T) {
			s := newSharedRedis(t)
			s.awaitQuickPing()
			if strings.HasPrefix(tt.trigger, "/") {
				resp, err := http.Get("http://" + s.agent.HTTPAddr() + tt.trigger)
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
			} else {
				s.run(tt.trigger)
			}
			var small, large int
			testenv.Eventually(t, "Redis is scanned", func() bool {
				small, large = s.scans()
				return small+large > 0
			})
			if small != tt.small || large != tt.large {
				t.Errorf("scans = %d in small steps and %d in large ones, want %d and %d", small, large, tt.small, tt.large)
			}
		})
	}
}

func TestWaitingDrainListsTheLocksOnce(t *testing.T) {
	s := newSharedRedis(t)
	s.awaitQuickPing()
	leader := s.peer("elect --yield-on-drain work -- sh -c", "echo leading; exec sleep 600").start()
	testenv.Eventually(t, "the only candidate leads", func() bool { return leader.out.Len() > 0 })
	drain := s.peer("drain --until-stopped --wait 2s")
	code := drain.run()
	if _, lists := s.scans(); code != 75 || lists != 1 {
		t.Errorf("peer drain listed the locks %d times and exited with %d, want once and 75: %s", lists, code, &drain.errOut)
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
