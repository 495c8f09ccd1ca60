//go:build linux

package commandtest

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// A restartedAgent is a `peer agent` process that can be restarted at the same addresses.
type restartedAgent struct {
	t       *testing.T
	redis   *testredis.Server
	locks   *lockclient.Client
	socket  string
	addr    string
	client  *api.Client
	current *process
	binary  string // replaces the binary under test, if it is set
}

func startRestartedAgent(t *testing.T) *restartedAgent {
	a := &restartedAgent{t: t, redis: testredis.Start(t), socket: testenv.ShortDir(t) + "/s", addr: freeAddr()}
	a.locks = lockClient(t, a.redis)
	var err error
	if a.client, err = api.NewClient(a.socket); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.client.Close)
	a.start()
	return a
}

func (a *restartedAgent) start() {
	a.t.Helper()
	a.current = peerLock(a.t, a.redis)
	a.current.Args = []string{"peer", "agent", "--bind", "127.0.0.1:0", "--http", a.addr, "--socket", a.socket}
	a.current.Path = cmp.Or(a.binary, a.current.Path)
	a.current.start()
	a.awaitHeld(0, "the agent answers")
}

func (a *restartedAgent) stop(s syscall.Signal) {
	a.t.Helper()
	_ = a.current.Process.Signal(s)
	a.current.code()
}

// awaitHeld waits until the agent holds at least n locks.
func (a *restartedAgent) awaitHeld(n int, what string) {
	a.t.Helper()
	testenv.Eventually(a.t, what, func() bool {
		status, err := a.client.Status(a.t.Context())
		return err == nil && status.Locks.Held >= n
	})
}

// gatedJob is a COMMAND that records its fencing token, and exits with status 7 once its gate is
// opened.
type gatedJob struct {
	fences lineLog
	gate   string
}

func newGatedJob(t *testing.T) gatedJob {
	return gatedJob{newLineLog(t), filepath.Join(t.TempDir(), "gate")}
}

func (j gatedJob) command() []string {
	return []string{"sh", "-c", `echo $PEER_LOCK_FENCE$FENCE >>"$0"; until test -e "$1"; do sleep 0.1; done; exit 7`, j.fences.path, j.gate}
}

func (j gatedJob) open() {
	if err := os.WriteFile(j.gate, nil, 0o600); err != nil {
		j.fences.t.Fatal(err)
	}
}

func TestLockOutlivesRestartsOfTheAgent(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startRestartedAgent(t)
	kinds := []struct {
		name, addr string
		flags      []string
	}{
		{"exclusive", a.socket, nil},
		{"tcp", a.addr, nil},
		{"shared", a.socket, []string{"--shared"}},
		{"slots", a.socket, []string{"--slots", "2"}},
		{"kept", a.socket, []string{"--at-least", "10m"}},
	}
	var jobs []gatedJob
	var holders []*process
	bystanders := make(chan string, len(kinds))
	for _, kind := range kinds {
		job := newGatedJob(t)
		args := slices.Concat(kind.flags, []string{"--ttl", "1m", kind.name, "--"}, job.command())
		jobs = append(jobs, job)
		holders = append(holders, peerLock(t, nil, args...).viaAgent(kind.addr).start())
		job.fences.await(1)
		go func() {
			if _, err := a.locks.Acquire(t.Context(), kind.name); err == nil {
				bystanders <- kind.name
			}
		}()
	}
	// The first restart breaks the holders' original connections. The later restarts interrupt the
	// renewals of the resumed locks.
	for _, s := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGKILL} {
		a.stop(s)
		a.start()
		a.awaitHeld(len(kinds), "the holds are resumed after "+s.String())
	}
	if len(bystanders) > 0 {
		t.Fatalf("another client acquired the lock %s during the agent restarts", <-bystanders)
	}
	for i, kind := range kinds {
		fence := strconv.FormatUint(inspect(t, a.locks, kind.name).Fence, 10)
		if got := jobs[i].fences.lines(); !slices.Equal(got, []string{fence}) {
			t.Errorf("%s: COMMAND was started with the fences %v, want once with %s", kind.name, got, fence)
		}
		jobs[i].open()
	}
	for i, p := range holders {
		if got := p.code(); got != 7 || p.errOut.Len() > 0 {
			t.Errorf("%s: exit status %d, want 7: %s", kinds[i].name, got, &p.errOut)
		}
	}
	testenv.Eventually(t, "the bystanders have their turn", func() bool { return len(bystanders) == len(kinds)-1 })
	if info := inspect(t, a.locks, "kept"); info.Holder == nil || info.Holder.Via != "agent" {
		t.Errorf("the lock with --at-least is held by %v after its release, want the agent", info.Holder)
	}
}

// Two jobs finish while the agent is down. One job's lock expires during the outage, and the
// other's does not. Both results are recorded when the agent returns.
func TestJobThatEndsWhileTheAgentIsDownIsRecorded(t *testing.T) {
	slow.Full(t)
	t.Parallel()
	a := startRestartedAgent(t)
	runsOf := func(name string) []lockclient.Run {
		runs, _, err := a.locks.LatestRuns(t.Context(), []string{name}, 2)
		if err != nil {
			t.Fatal(err)
		}
		return runs[name]
	}
	job := newGatedJob(t)
	holders := map[string]*process{}
	for name, ttl := range map[string]string{"expires": "15s", "lasts": "5m"} {
		args := slices.Concat([]string{"--connect-wait", "2m", "--ttl", ttl, name, "--"}, job.command())
		holders[name] = peerLock(t, nil, args...).viaAgent(a.socket).start()
		testenv.Eventually(t, "the start is recorded", func() bool { return len(runsOf(name)) == 1 })
	}
	a.stop(syscall.SIGKILL)
	job.open()
	bystander, err := a.locks.Acquire(t.Context(), "expires")
	if err != nil {
		t.Fatal(err)
	}
	a.start()
	for name, p := range holders {
		code := p.code()
		if runs := runsOf(name); code != 7 || p.errOut.Len() > 0 || len(runs) != 1 || runs[0].ExitCode != 7 {
			t.Errorf("%s: exit status %d, output %q and the runs %+v, want 7, no output and one run with exit code 7", name, code, &p.errOut, runs)
		}
	}
	if holder := inspect(t, a.locks, "lasts").Holder; holder != nil {
		t.Errorf("the lock is still held by %v", holder)
	}
	if err := bystander.Release(t.Context()); err != nil {
		t.Errorf("the next holder lost its lock: %v", err)
	}
}

// Locks acquired through an agent from the previous release stay held when that agent is upgraded.
func TestLocksStayHeldWhenTheAgentIsUpgraded(t *testing.T) {
	slow.Test(t)
	old := testcluster.LastRelease().Binary(t)
	t.Parallel()
	a := startRestartedAgent(t)
	a.stop(syscall.SIGTERM)
	a.binary = old
	a.start()
	var holders []*process
	job := newGatedJob(t)
	for i, flags := range [][]string{nil, {"--shared"}, {"--slots", "2"}} {
		args := slices.Concat(flags, []string{"--ttl", "1m", strconv.Itoa(i), "--"}, job.command())
		holders = append(holders, peerLock(t, nil, args...).viaAgent(a.socket).start())
	}
	job.fences.await(len(holders))
	a.stop(syscall.SIGTERM)
	a.binary = ""
	a.start()
	a.awaitHeld(len(holders), "the holds are resumed")
	job.open()
	for i, p := range holders {
		if got := p.code(); got != 7 || p.errOut.Len() > 0 {
			t.Errorf("holder %d: exit status %d, want 7 and no stderr: %s", i, got, &p.errOut)
		}
		testenv.Eventually(t, "the lock is free", func() bool { return inspect(t, a.locks, strconv.Itoa(i)).Holder == nil })
	}
}

// If COMMAND exits while the agent is down, peer waits for the agent to return so that it can
// release the lock. peer exits with COMMAND's status whether or not the agent returns.
func TestReleaseWaitsForTheAgentToReturn(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startRestartedAgent(t)
	for _, returns := range []bool{true, false} {
		job := newGatedJob(t)
		p := peerLock(t, nil, append([]string{"--ttl", "1m", "demo", "--"}, job.command()...)...).viaAgent(a.socket).start()
		job.fences.await(1)
		guard := guardOf(t, p.Process.Pid)
		a.stop(syscall.SIGTERM)
		job.open()
		testenv.Eventually(t, "COMMAND has ended", func() bool { return len(childrenOf(guard)) == 0 })
		if returns {
			a.start()
		}
		code := p.code()
		released := inspect(t, a.locks, "demo").Holder == nil
		warns := strings.Contains(p.errOut.String(), "it expires within 1m")
		if code != 7 || released != returns || warns == returns {
			t.Errorf("agent restarted = %v: peer lock exited with %d, lock released = %v; want status 7, with a release if the agent restarted and an expiry warning if not; stderr: %s", returns, code, released, &p.errOut)
		}
	}
}

// If the agent exits and never returns, COMMAND gets its full grace period, not the quarter of a
// second that it gets after a known loss.
func TestCommandGetsFullGraceIfAgentStaysDown(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			a := startRestartedAgent(t)
			d := newLineLog(t)
			p := peerLock(t, nil, "--ttl", "6s", "--grace", "2s", "demo", "--", "sh", "-c",
				`trap 'sleep 0.6; echo clean >>"$0"' TERM; echo $$ >>"$0"; while :; do sleep 0.1; done`, d.path).viaAgent(a.socket).start()
			pid := d.await(1)
			a.stop(s)
			if _, err := a.locks.Acquire(t.Context(), "demo"); err != nil {
				t.Fatal(err)
			}
			if isRunning(pid) || !slices.Contains(d.lines(), "clean") {
				t.Errorf("when the next holder has the lock, COMMAND running = %v and wrote %v, want it to have cleaned up and exited", isRunning(pid), d.lines())
			}
			if got := p.code(); got != exit.LockLost || !strings.Contains(p.errOut.String(), api.ReasonNoAgent) {
				t.Errorf("peer lock with its agent down: exit status %d, want %d and the reason: %s", got, exit.LockLost, &p.errOut)
			}
		})
	}
}

// A lock is resumed after an agent restart, and then released by force. The holder finds out
// immediately, not at its next renewal twenty minutes later.
func TestHolderNoticesForcedReleaseAfterAnAgentRestart(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startRestartedAgent(t)
	job := newGatedJob(t)
	p := peerLock(t, nil, append([]string{"--ttl", "1h", "demo", "--"}, job.command()...)...).viaAgent(a.socket).start()
	job.fences.await(1)
	a.stop(syscall.SIGKILL)
	testenv.Eventually(t, "the agent's subscription has ended", func() bool { return a.redis.Listeners() == 0 })
	a.start()
	a.awaitHeld(1, "the hold is resumed")
	testenv.Eventually(t, "the agent has subscribed to Redis", func() bool { return a.redis.Listeners() > 0 })
	if _, err := a.locks.ForceRelease(t.Context(), "demo"); err != nil {
		t.Fatal(err)
	}
	if got := p.code(); got != exit.LockLost || !strings.Contains(p.errOut.String(), "released by force") {
		t.Errorf("peer lock after a forced release: exit status %d, want %d and \"released by force\": %s", got, exit.LockLost, &p.errOut)
	}
}

// Only the user who took a lease over the socket can resume it. A TCP client can neither renew nor
// release it.
func TestLeaseIsResumedByItsUserOnly(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startRestartedAgent(t)
	lease, err := a.client.Acquire(t.Context(), "demo", api.LockOptions{TTL: lockclient.MaxTTL, Resumable: true})
	if err != nil {
		t.Fatal(err)
	}
	a.stop(syscall.SIGKILL)
	a.start()
	other, err := api.NewClient(a.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for _, when := range []string{"before", "after"} {
		_, renewErr := other.Renew(t.Context(), lease)
		for _, err := range []error{renewErr, other.Release(t.Context(), lease)} {
			if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != api.KindLockLost {
				t.Errorf("%s the owner resumed the lease: another user's Renew or Release = %v, want the error kind %s", when, err, api.KindLockLost)
			}
		}
		if got, err := a.client.Renew(t.Context(), lease); err != nil || got.Fence != lease.Fence {
			t.Errorf("lease resumed by its owner = %+v, %v, want the fence %d", got, err, lease.Fence)
		}
	}
}

// If a proxy between peer and the agent dies, the agent keeps running and releases the lock, so
// peer must stop COMMAND.
func TestLockIsLostIfTheProxyToTheAgentDies(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startRestartedAgent(t)
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	life, kill := context.WithCancel(t.Context())
	var copies sync.WaitGroup
	defer copies.Wait()
	defer kill()
	context.AfterFunc(life, func() { _ = proxy.Close() })
	copies.Go(func() {
		for in, err := proxy.Accept(); err == nil; in, err = proxy.Accept() {
			out, err := net.Dial("tcp", a.addr)
			if err != nil {
				t.Error(err)
				return
			}
			context.AfterFunc(life, func() { _ = errors.Join(in.Close(), out.Close()) })
			copies.Go(func() { _, _ = io.Copy(in, out) })
			copies.Go(func() { _, _ = io.Copy(out, in) })
		}
	})
	job := newGatedJob(t)
	p := peerLock(t, nil, append([]string{"--ttl", "1h", "demo", "--"}, job.command()...)...).viaAgent(proxy.Addr().String()).start()
	job.fences.await(1)
	kill()
	if got := p.code(); got != exit.LockLost {
		t.Errorf("peer lock after its proxy died: exit status %d, want %d: %s", got, exit.LockLost, &p.errOut)
	}
}

// Shard workers keep running across agent restarts. A worker that crashes afterwards is restarted
// under the resumed lock.
func TestShardsOutliveRestartsOfTheAgent(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	a := startRestartedAgent(t)
	pids := newLineLog(t)
	p := peerElect(t, nil, "--ttl", "6s", "--grace", "100ms", "--shards", "2", "pool", "--", "sh", "-c", `echo $$ >>"$0"; exec sleep 600`, pids.path)
	p.viaAgent(a.socket).start()
	pids.await(2)
	names := []string{"pool/0", "pool/1", api.RosterLock("pool")}
	fences := func() (all []uint64) {
		for _, name := range names[:2] { // skip the roster, whose entries are replaced when their text changes
			all = append(all, inspect(t, a.locks, name).Fence)
		}
		return all
	}
	before := fences()
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		a.stop(s)
		a.start()
		a.awaitHeld(len(names), "the shards and the roster are resumed after "+s.String())
	}
	if len(pids.lines()) != 2 || !isRunning(pids.await(1)) || !isRunning(pids.await(2)) {
		t.Fatalf("worker PIDs = %v, want only the two original workers, still running", pids.lines())
	}
	_ = syscall.Kill(pids.await(1), syscall.SIGKILL)
	pids.await(3)
	if after := fences(); !slices.Equal(after, before) {
		t.Errorf("the fences are %v, want still %v", after, before)
	}
	_ = p.Process.Signal(syscall.SIGTERM)
	p.code()
	for _, name := range names[:2] { // skip the roster, which a slow host may leave to expire
		if holder := inspect(t, a.locks, name).Holder; holder != nil {
			t.Errorf("lock %s is held by %v after the candidate exited, want it released; stderr: %s", name, holder, &p.errOut)
		}
	}
}

// The Python and Node examples keep their locks across agent restarts. Each is started once before
// the agent is stopped, and once before it is killed.
func TestExampleHTTPClientsKeepLocksAcrossAgentRestarts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireInterpreters(t)
	a := startRestartedAgent(t)
	jobs := map[string]gatedJob{}
	holders := map[string]*process{}
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		for _, language := range []string{"python", "node"} {
			name := language + "-" + s.String()
			jobs[name] = newGatedJob(t)
			holders[name] = httpLockClient(t, a.addr, append([]string{language, name}, jobs[name].command()...)...).start()
			jobs[name].fences.await(1)
		}
		a.stop(s)
		a.start()
		a.awaitHeld(len(jobs), "the holds are resumed after "+s.String())
	}
	for _, job := range jobs {
		job.open()
	}
	for name, p := range holders {
		if got := p.code(); got != 7 {
			t.Errorf("%s: exit status %d, want 7: %s", name, got, &p.errOut)
		}
		if info := inspect(t, a.locks, name); info.Holder != nil || info.Fence != jobs[name].fences.awaitFence(1) {
			t.Errorf("Inspect(%s) = %+v, want a released lock with the job's fence %v", name, info, jobs[name].fences.lines())
		}
	}
}
