//go:build linux

package commandtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
)

// restartableWorker is like recordTerm, but also logs each start to the file "starts".
const restartableWorker = `echo $1/${PEER_SHARD:-0} >>"$0/starts"; ` + recordTerm

func (e *electionCluster) startRestartable(host string, flags ...string) *process {
	return e.startCandidateWith(host, append(flags, "--on-hup=restart"), "sh", "-c", restartableWorker, e.dir, host)
}

func (e *electionCluster) starts() []string {
	return lineLog{e, filepath.Join(e.dir, "starts")}.lines()
}

func touch(t testing.TB, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// HUP restarts every worker without moving any shard, even though five shards do not divide evenly
// between two hosts. Host a locks directly in Redis, and host b through its agent.
func TestHUPRestartMovesNoShard(t *testing.T) {
	e := newElectionCluster(t, "a", "b")
	flags := []string{"--shards=5", "--service=mail", "--port=9000"}
	candidates := map[string]*process{"a": e.startRestartable("a", flags...)}
	e.awaitOwners("a", map[string]int{"a": 5})
	candidates["b"] = e.startRestartable("b", flags...)
	spread := map[string]int{"a": 3, "b": 2}
	before := e.awaitOwners("a", spread)
	earlier := len(e.starts())

	for _, p := range candidates {
		_ = p.Process.Signal(syscall.SIGHUP)
	}
	for _, p := range candidates {
		testenv.Eventually(t, "the restart is complete", p.stderrContains("the restart is complete"))
	}
	var want []string
	for i, now := range e.awaitOwners("a", spread) {
		if now.host != before[i].host || now.fence != before[i].fence || now.pid == before[i].pid {
			t.Errorf("shard %d changed from %+v to %+v, want only its process to change", i, before[i], now)
		}
		want = append(want, fmt.Sprint(now.host, "/", i))
	}
	got := e.starts()[earlier:]
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("worker starts = %v, want %v", got, want)
	}
}

func TestHUPRestartKeepsTheLeader(t *testing.T) {
	for leader, standby := range map[string]string{"a": "b", "b": "a"} {
		t.Run(leader, func(t *testing.T) {
			e := newElectionCluster(t, "a", "b")
			p := e.startRestartable(leader)
			first := e.awaitRunningOn(0, leader, term{})
			q := e.startRestartable(standby)
			e.awaitStandbys(1)
			_ = q.Process.Signal(syscall.SIGHUP)
			_ = p.Process.Signal(syscall.SIGHUP)
			if second := e.awaitRunningOn(0, leader, first); second.fence != first.fence {
				t.Errorf("leader after the restart = %+v, before = %+v, want the same fence", second, first)
			}
			_ = p.Process.Signal(syscall.SIGTERM)
			e.awaitRunningOn(0, standby, term{})
		})
	}
}

// If COMMAND no longer exists, a restart on HUP stops at the first worker, and the other workers
// keep running. The case where COMMAND starts and then fails depends on a one-second window, so
// package elector tests it in virtual time.
func TestRestartOnHUPStopsAtTheFirstWorkerThatFails(t *testing.T) {
	e := newElectionCluster(t, "a")
	shell := filepath.Join(t.TempDir(), "sh")
	if err := os.Symlink("/bin/sh", shell); err != nil {
		t.Fatal(err)
	}
	p := e.startCandidateWith("a", []string{"--shards=3", "--on-hup=restart"}, shell, "-c", recordTerm, e.dir, "a")
	before := e.awaitOwners("a", map[string]int{"a": 3})
	if err := os.Remove(shell); err != nil {
		t.Fatal(err)
	}
	_ = p.Process.Signal(syscall.SIGHUP)
	testenv.Eventually(t, "it gives up", p.stderrContains("no such file or directory; the restart ends here, with 2 not restarted"))
	if !isRunning(before[1].pid) || !isRunning(before[2].pid) {
		t.Error("a second worker was stopped")
	}
}

func TestRestartOnHUPWaitsForEachWorkersHealthCheck(t *testing.T) {
	e := newElectionCluster(t, "a")
	var healthy atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !healthy.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	p := e.startRestartable("a", "--shards=2", "--check="+server.URL, "--check-interval=200ms")
	before := e.awaitOwners("a", map[string]int{"a": 2})
	restarted := before[0]
	for range 2 { // a second bad deploy restarts the same worker first
		_ = p.Process.Signal(syscall.SIGHUP)
		restarted = e.awaitRunningOn(0, "a", restarted)
		testenv.Eventually(t, "it waits", p.stderrContains("work/0: the restart of 1 more waits until this check passes"))
	}
	if !isRunning(before[1].pid) {
		t.Error("the second worker was stopped")
	}
	healthy.Store(true)
	e.awaitRunningOn(1, "a", before[1])
}

// stubbornWorker logs its start and every TERM and HUP, and exits only when the file $0.end exists.
const stubbornWorker = `trap 'echo term >>"$0"' TERM; trap 'echo hup >>"$0"' HUP; echo start >>"$0"
	until test -e "$0.end"; do sleep 0.02; done 2>/dev/null; exit 7`

func TestOnHUPFlagSelectsHowElectHandlesSIGHUP(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	d := newLineLog(t)
	candidate := func(standbys int, flags ...string) *process {
		p := peerElect(t, r, append(flags, "chief", "--", "sh", "-c", stubbornWorker, d.path)...).start()
		testenv.Eventually(t, "the candidate campaigns", func() bool { return len(d.lines()) > 0 && len(inspect(t, c, "chief").Waiters) == standbys })
		return p
	}
	first := candidate(0, "--on-hup=stop", "--stop-timeout=1h", "--grace=100ms")
	plain := candidate(1)
	forwarding := candidate(2, "--on-hup=forward")

	_ = plain.Process.Signal(syscall.SIGHUP)
	if plain.code() != 128+1 || !plain.stderrContains("--on-hup forward")() {
		t.Errorf("a standby without the option: exit status %d, want 129 and a hint at --on-hup: %s", plain.code(), &plain.errOut)
	}
	_ = forwarding.Process.Signal(syscall.SIGHUP)
	_ = first.Process.Signal(syscall.SIGHUP)
	testenv.Eventually(t, "the leader is stopped", fileEquals(t, d.path, "start\nterm\n"))
	_ = first.Process.Kill()
	testenv.Eventually(t, "the standby leads", fileEquals(t, d.path, "start\nterm\nstart\n"))
	_ = forwarding.Process.Signal(syscall.SIGHUP)
	testenv.Eventually(t, "COMMAND gets HUP", fileEquals(t, d.path, "start\nterm\nstart\nhup\n"))
	touch(t, d.path+".end")
}

func TestStopTimeoutSetsHowLongCommandHasToExit(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	// stopping returns a leader whose COMMAND has received TERM.
	stopping := func(t *testing.T, flags ...string) (*process, *testredis.Server, lineLog) {
		t.Parallel()
		r := testredis.StartAny(t)
		d := newLineLog(t)
		p := peerElect(t, r, append(flags, "chief", "--", "sh", "-c", stubbornWorker, d.path)...).realTimeouts().start()
		testenv.Eventually(t, "COMMAND runs", fileEquals(t, d.path, "start\n"))
		_ = p.Process.Signal(syscall.SIGTERM)
		testenv.Eventually(t, "COMMAND gets TERM", fileEquals(t, d.path, "start\nterm\n"))
		return p, r, d
	}
	t.Run("outlasts the time to live", func(t *testing.T) {
		p, _, d := stopping(t, "--ttl=3s", "--grace=100ms", "--stop-timeout=1h")
		_ = p.Process.Signal(syscall.SIGTERM)
		time.Sleep(3200 * time.Millisecond) // outlast the current lease
		touch(t, d.path+".end")
		if p.code() != 7 || len(d.lines()) != 2 {
			t.Errorf("peer elect: exit status %d and COMMAND's log %v, want 7 and exactly one TERM: %s", p.code(), d.lines(), &p.errOut)
		}
	})
	t.Run("ends with KILL", func(t *testing.T) {
		p, _, _ := stopping(t, "--stop-timeout=2s")
		if p.code() != 128+9 || !p.stderrContains("COMMAND was killed: it had not ended 2s after TERM; --stop-timeout")() {
			t.Errorf("peer elect: exit status %d, want 137 and a hint at --stop-timeout: %s", p.code(), &p.errOut)
		}
	})
	t.Run("ends with the lock", func(t *testing.T) {
		p, r, _ := stopping(t, "--ttl=3s", "--stop-timeout=1h")
		r.Cut()
		if p.code() != exit.LockLost || !p.stderrContains("COMMAND was killed")() {
			t.Errorf("peer elect: exit status %d, want 76 and a note that COMMAND was killed: %s", p.code(), &p.errOut)
		}
	})
}

func TestElectRejectsInvalidStopFlags(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{
		"--stop-timeout=0":   "want 10ms or more",
		"--on-hup=reload":    "want stop, forward or restart",
		"--stop-signal=KILL": "want one of TERM, INT, QUIT, HUP, USR1, USR2, WINCH",
	} {
		if p := peerElect(t, nil, flag, "x", "--", "true"); p.run() != exit.Usage || !p.stderrContains(want)() {
			t.Errorf("%s: exit status %d, want 64 and the reason: %s", flag, p.code(), &p.errOut)
		}
	}
}

// Even when writes to stderr block, the leader runs COMMAND and exits after losing the lock.
func TestElectIsNotStalledByBlockedStderr(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	unread, full, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer unread.Close()
	defer full.Close()
	_ = full.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	if n, _ := full.Write(make([]byte, 2<<20)); n == 0 {
		t.Fatal("the pipe was not filled")
	}
	d := newLineLog(t)
	p := peerElect(t, r, "chief", "--", "sh", "-c", `echo $$ >>"$0"; exec sleep 60`, d.path)
	p.Stderr = full
	p.start()
	d.await(1)
	if _, err := lockClient(t, r).ForceRelease(t.Context(), "chief"); err != nil {
		t.Fatal(err)
	}
	if got := p.code(); got != exit.LockLost {
		t.Errorf("peer elect: exit status %d, want %d", got, exit.LockLost)
	}
}

func TestElectRetriesAMissingCommand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	d := newLineLog(t)
	path := filepath.Join(t.TempDir(), "worker")
	install := func(interpreter string) {
		syscall.ForkLock.RLock() // avoids ETXTBSY if another test forks during the write
		defer syscall.ForkLock.RUnlock()
		if err := os.WriteFile(path, []byte("#!"+interpreter+"\necho 1 >>"+d.path+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	install("/no/such/shell")
	if p := peerElect(t, r, "--restart", "chief", "--", path); p.run() != exit.NotFound {
		t.Errorf("with a wrong #! line: exit status %d, want 127: %s", p.code(), &p.errOut)
	}

	held, err := c.Acquire(t.Context(), "chief")
	if err != nil {
		t.Fatal(err)
	}
	p := peerElect(t, r, "--restart", "chief", "--", path).start()
	testenv.Eventually(t, "the candidate campaigns", func() bool { return len(inspect(t, c, "chief").Waiters) == 1 })
	_ = os.Remove(path)
	_ = held.Release(t.Context())
	testenv.Eventually(t, "it retries", p.stderrContains("no such file or directory; retrying in"))
	install("/bin/sh")
	testenv.Eventually(t, "the new COMMAND runs", func() bool { return len(d.lines()) > 0 })
}
