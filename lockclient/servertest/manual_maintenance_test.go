package servertest_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// The scripts in cmd/peer/examples/redis-switch.
const (
	clusterSteps = "switch-cluster"
	dnsSteps     = "switch-primary"
)

// Three Sentinels have the timeout that the manual recommends. The pause must not make them fail
// over a second time.
func TestPlannedSentinelFailoverFailsNoCall(t *testing.T) {
	slow.Full(t)
	p := startFailoverSet(t)
	p.primary.Need("6.2")
	sentinels := []*locktest.Server{p.sentinel, startSentinel(t, p.primary), startSentinel(t, p.primary)}
	var addrs []string
	for _, s := range sentinels {
		s.Do("SENTINEL", "SET", "main", "quorum", 2, "down-after-milliseconds", 5000, "failover-timeout", 180000)
		s.Await("num-other-sentinels:2", "SENTINEL", "MASTER", "main")
		addrs = append(addrs, s.Addr)
	}
	failed := lockDuring(t, "redis+sentinel://"+strings.Join(addrs, ",")+"/main", lockclient.DefaultTTL, func() {
		wantSwitch(t, p.primary, sentinelScript(t, p.sentinel))
		wantRoles(t, p.replica, p.primary)
	})
	wantNoFailedCall(t, failed)
	for _, s := range sentinels {
		s.Await(portOf(p.replica), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main")
		s.Await("config-epoch:1 ", "SENTINEL", "MASTER", "main")
	}
}

// Sentinel cannot fail over without a replica, so no write may be held back.
func TestPlannedSentinelFailoverResumesWritesIfRefused(t *testing.T) {
	slow.Full(t)
	primary := locktest.StartRedis(t)
	primary.Need("6.2")
	wantFailure(t, primary, sentinelScript(t, startSentinel(t, primary)), "knows no connected replica")
	wantWritesResumed(t, primary)
}

// The replica cannot be promoted. Whether Sentinel or the command gives up first, the pause must end.
func TestPlannedSentinelFailoverResumesWritesIfStuck(t *testing.T) {
	slow.Full(t)
	for reason, failoverTimeout := range map[string]int{"has aborted the failover": 3000, "has promoted no replica": 180000} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			p := startFailoverSet(t)
			p.primary.Need("6.2")
			p.sentinel.Do("SENTINEL", "SET", "main", "failover-timeout", failoverTimeout)
			p.replica.Do("ACL", "SETUSER", "default", "-slaveof", "-replicaof")
			wantFailure(t, p.primary, sentinelScript(t, p.sentinel), reason)
			wantWritesResumed(t, p.primary)
			wantRoles(t, p.primary, p.replica)
		})
	}
}

// Each script runs against the replica, and against a primary that has nothing to do with it.
func TestPlannedMaintenanceRefusesTheWrongServer(t *testing.T) {
	slow.Full(t)
	p := startFailoverSet(t)
	cluster := inCluster(t)
	for _, c := range []struct {
		name, script, reason        string
		primary, replica, unrelated *locktest.Server
	}{
		{"Cluster", replicaScript(t, clusterSteps, cluster.next), "Cannot confirm", cluster.old, cluster.next, inCluster(t).old},
		{"DNS", replicaScript(t, dnsSteps, p.replica), "ERR FAILOVER", p.primary, p.replica, locktest.StartRedis(t)},
	} {
		t.Run(c.name, func(t *testing.T) {
			wantFailure(t, c.replica, c.script, c.reason)
			wantFailure(t, c.unrelated, c.script, c.reason)
			wantRoles(t, c.primary, c.replica)
			wantRoles(t, c.unrelated, c.replica)
		})
	}
}

// The primary has lost its slots, so no node can vote for the replica.
func TestPlannedClusterFailoverEndsIfStuck(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	s := inCluster(t)
	s.old.Do("CLUSTER", "FLUSHSLOTS")
	wantFailure(t, s.old, replicaScript(t, clusterSteps, s.next), "Timed out")
	wantRoles(t, s.old, s.next)
}

// The replica hangs after it has caught up, which FAILOVER's own timeout does not cover.
func TestPlannedDNSSwitchResumesWritesIfStuck(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	old := locktest.StartRedis(t, "--repl-ping-replica-period", "3600")
	old.Need("6.2")
	next := locktest.StartRedis(t, "--replicaof", "127.0.0.1", portOf(old))
	old.Await("state=online", "INFO", "replication")
	next.Pause()
	wantFailure(t, old, replicaScript(t, dnsSteps, next), "Timed out")
	old.Do("SET", "written", "yes")
}

func TestPlannedClusterFailoverFailsNoCall(t *testing.T) {
	slow.Full(t)
	s := inCluster(t)
	wantNoFailedCall(t, lockDuring(t, s.url, lockclient.DefaultTTL, func() {
		wantSwitch(t, s.old, replicaScript(t, clusterSteps, s.next))
		wantRoles(t, s.next, s.old)
	}))
}

// Calls may fail while the name still leads to the old primary, but holders must not overlap.
func TestPlannedDNSSwitchKeepsOneHolder(t *testing.T) {
	slow.Full(t)
	old := locktest.StartRedis(t)
	old.Need("6.2")
	next := locktest.StartRedis(t, "--replicaof", "127.0.0.1", portOf(old))
	old.Await("state=online", "INFO", "replication")
	name := startAddress(t, old)
	lockDuring(t, "redis://"+name.Addr().String(), 35*time.Second, func() {
		wantSwitch(t, old, replicaScript(t, dnsSteps, next))
		wantRoles(t, next, old)
		time.Sleep(3 * time.Second) // the record's TTL
		name.primary.Store(next)
	})
}

// A switch is followed by a restart, which must not give either server its old role back.
func TestPlannedSwitchSavesTheNewRoles(t *testing.T) {
	slow.Full(t)
	forEachSwitch(t, func(t *testing.T, old, next *locktest.Server, script string) {
		if output := wantSwitch(t, old, script); strings.Contains(output, "has not saved") {
			t.Errorf("the script printed %q, want no warning", output)
		}
		crashAndRestart(t, next)
		crashAndRestart(t, old)
		wantRoles(t, next, old)
	})
}

// Root can write to a read-only file, so the test replaces each redis.conf with a directory.
func TestPlannedSwitchWarnsIfARoleCannotBeSaved(t *testing.T) {
	slow.Full(t)
	forEachSwitch(t, func(t *testing.T, old, next *locktest.Server, script string) {
		for _, s := range []*locktest.Server{old, next} {
			if err := errors.Join(os.Remove(s.Raw[0]), os.Mkdir(s.Raw[0], 0o700)); err != nil {
				t.Fatal(err)
			}
		}
		unsaved := []string{"warning: Redis on " + old.Addr} // Sentinel is in charge of the new primary
		if strings.HasSuffix(t.Name(), "/DNS") {
			unsaved = []string{"Warning: this server", "Warning: " + next.Addr}
		}
		output := wantSwitch(t, old, script)
		for _, server := range unsaved {
			if want := server + " has not saved its new role"; !strings.Contains(output, want) {
				t.Errorf("the script printed %q, want %q", output, want)
			}
		}
		wantRoles(t, next, old)
	})
}

// forEachSwitch runs test for each script that changes a role which redis.conf stores. A Cluster
// saves its roles in a file of its own.
func forEachSwitch(t *testing.T, test func(t *testing.T, old, next *locktest.Server, script string)) {
	for _, name := range []string{"Sentinel", "DNS"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old := startFromFile(t)
			old.Need("6.2")
			next := startFromFile(t, "replicaof 127.0.0.1 "+portOf(old))
			old.Await("state=online", "INFO", "replication")
			script := replicaScript(t, dnsSteps, next)
			if name == "Sentinel" {
				p := &failoverSet{t: t, primary: old, replica: next, sentinel: startSentinel(t, old)}
				p.awaitInSync()
				script = sentinelScript(t, p.sentinel)
			}
			test(t, old, next, script)
		})
	}
}

func portOf(s *locktest.Server) string {
	_, port, _ := net.SplitHostPort(s.Addr)
	return port
}

// sentinelScript returns the manual's command for sentinel, once sentinel has identified its primary.
func sentinelScript(t *testing.T, sentinel *locktest.Server) string {
	t.Helper()
	sentinel.Await("run_id:", "SENTINEL", "INFO-CACHE", "main")
	command := strings.TrimSpace(stepsIn(t, "redis.md", "Planned maintenance", 1)[0])
	command = strings.TrimSuffix(command, " --until-safe") // all servers share this host, so it is never safe to stop
	return fmt.Sprintf("PEER_CONFIG=/dev/null PEER_REDIS_URL=redis+sentinel://%s/main %s --wait 20s 2>&1 && echo Switched",
		sentinel.Addr, strings.Replace(command, "peer", testenv.Binary(t), 1))
}

// wantWritesResumed fails the test if a write is still paused.
func wantWritesResumed(t *testing.T, s *locktest.Server) {
	t.Helper()
	rdb := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: 10 * time.Second, MaxRetries: -1})
	defer rdb.Close()
	if err := rdb.Set(t.Context(), "written", "yes", 0).Err(); err != nil {
		t.Errorf("a write after the failed switch = %v, want nil", err)
	}
}

// replicaScript returns steps that run the example script called name, to switch to replica. A subshell
// keeps the function with which paste directs redis-cli to the primary.
func replicaScript(t *testing.T, name string, replica *locktest.Server) string {
	t.Helper()
	script := locktest.Must[[]byte](t)(os.ReadFile("../../cmd/peer/examples/redis-switch/" + name))
	return fmt.Sprintf("(\nset -- 127.0.0.1 %s\n%s)\n", portOf(replica), script)
}

func wantSwitch(t *testing.T, primary *locktest.Server, script string) (output string) {
	t.Helper()
	output, ok := paste(t, primary, script)
	if !ok || !strings.HasSuffix(output, "Switched\n") {
		t.Fatalf("the script printed %q (success: %v), want Switched", output, ok)
	}
	return output
}

func wantRoles(t *testing.T, primary, replica *locktest.Server) {
	t.Helper()
	for s, want := range map[*locktest.Server]string{primary: "master", replica: "slave"} {
		if got := s.Do("ROLE").([]any)[0]; got != want {
			t.Errorf("ROLE of %s after the steps = %v, want %s", s.Addr, got, want)
		}
	}
}

func wantNoFailedCall(t *testing.T, failed []error) {
	t.Helper()
	if len(failed) > 0 {
		t.Errorf("%d calls failed, want none; the first: %v", len(failed), failed[0])
	}
}

// lockDuring calls maintenance while two agents serve 50 locks a second, and returns the errors of
// the failed calls. It fails the test if holders overlap, if a job under peer lock with jobTTL does
// not survive, or if an agent cannot lock afterwards.
func lockDuring(t *testing.T, url string, jobTTL time.Duration, maintenance func()) []error {
	config := filepath.Join(t.TempDir(), "peer.yaml")
	isCluster := strings.HasPrefix(url, "redis+cluster:") // a Cluster refuses locks by default
	if err := os.WriteFile(config, fmt.Appendf(nil, "redis: {allow_two_holders: %t}\n", isCluster), 0o600); err != nil {
		t.Fatal(err)
	}
	hosts := startAgents(t, 2, "--redis", url, "--config", config)
	// A new primary with replicas pauses each lock for its TTL. That must not count against the switch.
	if _, err := postLock(hosts[0].httpClient(), "first", `{"ttl_ms":30000,"wait_ms":50000}`); err != nil {
		t.Fatal(err)
	}
	defer hosts[0].startJob("--ttl", jobTTL.String(), "through-agent")()
	defer hosts[1].startJob("--ttl", jobTTL.String(), "--redis", url, "--config", config, "direct")()
	load := &lockLoad{t: t, agents: []*http.Client{hosts[0].httpClient(), hosts[1].httpClient()}}
	stop := load.start()
	defer stop()
	time.Sleep(jobTTL/3 - time.Second/2) // the jobs are about to renew, which is the worst moment
	maintenance()
	time.Sleep(jobTTL * 2 / 3) // a job that could not renew has now been stopped
	stop()
	for i, agent := range load.agents {
		if err := withLease(agent, "afterwards", func() {}); err != nil {
			t.Errorf("a lock through agent %d after the switch returned %v, want success", i, err)
		}
	}
	t.Logf("%d of %d calls failed; the slowest took %v", len(load.failed), load.calls, load.slowest)
	return load.failed
}

// startJob runs peer lock with args, and waits until its job has started. The returned function
// lets the job finish, and fails the test if it had been stopped.
func (h agentHost) startJob(args ...string) (finish func()) {
	cmd := h.command("lock")
	cmd.Args = append(append(cmd.Args, args...), "--", "sh", "-c", "echo started; exec cat")
	cmd.Stderr = h.t.Output()
	stdin := locktest.Must[io.WriteCloser](h.t)(cmd.StdinPipe())
	stdout := locktest.Must[io.ReadCloser](h.t)(cmd.StdoutPipe())
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	if !bufio.NewScanner(stdout).Scan() {
		h.t.Fatalf("peer lock %v returned %v, want its job to start", args, cmd.Wait())
	}
	return func() {
		stdin.Close()
		if err := cmd.Wait(); err != nil {
			h.t.Errorf("peer lock %v returned %v, want success", args, err)
		}
	}
}

func (h agentHost) httpClient() *http.Client {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", h.socket)
	}}
	h.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: time.Minute}
}

// A lockLoad is an application that takes 50 short locks a second.
type lockLoad struct {
	t       *testing.T
	agents  []*http.Client
	holders [21]atomic.Int32 // by lock; the number is odd so that each lock is taken through both agents

	mu      sync.Mutex
	calls   int
	failed  []error
	slowest time.Duration
}

// start makes calls until stop is called, which waits for the calls in flight.
func (l *lockLoad) start() (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.Tick(time.Second / 50)
		for i := 0; ctx.Err() == nil; i++ {
			running.Go(func() { l.call(l.agents[i%len(l.agents)], i%len(l.holders)) })
			<-tick
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (l *lockLoad) call(agent *http.Client, lock int) {
	name := fmt.Sprint("account-", lock)
	began := time.Now()
	err := withLease(agent, name, func() {
		holders := l.holders[lock].Add(1)
		defer l.holders[lock].Add(-1)
		if holders != 1 {
			l.t.Errorf("%s has %d holders, want 1", name, holders)
		}
		time.Sleep(200 * time.Millisecond)
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls++
	l.slowest = max(l.slowest, time.Since(began))
	if err != nil {
		l.failed = append(l.failed, err)
	}
}

// withLease runs job under a lock. The wait is shorter than the TTL, so a release that Redis has
// lost makes the next call fail.
func withLease(agent *http.Client, name string, job func()) error {
	body, err := postLock(agent, name, `{"ttl_ms":30000,"wait_ms":20000}`)
	if err != nil {
		return err
	}
	var grant struct{ Lease string }
	if err := json.Unmarshal(body, &grant); err != nil {
		return err
	}
	job()
	_, err = postLock(agent, name+"/release", fmt.Sprintf(`{"lease":%q}`, grant.Lease))
	return err
}

func postLock(agent *http.Client, path, request string) ([]byte, error) {
	resp, err := agent.Post("http://localhost/v1/locks/"+path, "application/json", strings.NewReader(request))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("POST /v1/locks/%s: %s: %s", path, resp.Status, body)
	}
	return body, err
}
