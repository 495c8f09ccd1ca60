//go:build linux

package commandtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// guardOf returns the guard process of a peer.
func guardOf(t *testing.T, peer int) (pid int) {
	t.Helper()
	testenv.Eventually(t, "a guard has started", func() bool {
		for _, p := range childrenOf(peer) {
			if b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p)); string(b) == "lock-guard\n" {
				pid = p
			}
		}
		return pid != 0
	})
	return pid
}

// suspend sends SIGSTOP to p and waits for it to take effect. On a busy machine, p's threads can
// keep running for a few milliseconds.
func (p *process) suspend() {
	p.t.Helper()
	_ = p.Process.Signal(syscall.SIGSTOP)
	testenv.Eventually(p.t, "peer is suspended", func() bool { return stateOf(p.Process.Pid) == "T" })
}

// A daemon inherits the connection to the agent, but that must not keep the lock held. Here COMMAND
// exits on its own just as peer is killed. The test suspends peer so that the guard sees COMMAND
// exit first.
func TestDaemonDoesNotKeepTheLockOfAKilledJob(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	requireTool(t, "setsid")
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	dir := t.TempDir()
	const script = `setsid sh -c 'echo $$ >"$0/daemon"; exec sleep 600' "$0" >/dev/null 2>&1 &
		until [ -e "$0/end" ]; do sleep 0.05; done`
	p := peerLock(t, nil, "--ttl", "10m", "demo", "--", "sh", "-c", script, dir).viaAgent(startLockAgent(t, r)).start()
	daemon := awaitNumber(t, dir+"/daemon")
	t.Cleanup(func() { _ = syscall.Kill(daemon, syscall.SIGKILL) })
	guardOutput := fmt.Sprintf("/proc/%d/fd/1", guardOf(t, p.Process.Pid))

	p.suspend()
	putFile(t, dir, "end", "")
	testenv.Eventually(t, "the guard has closed COMMAND's output", func() bool {
		target, err := os.Readlink(guardOutput)
		return err != nil || target == os.DevNull
	})
	if inspect(t, c, "demo").Holder == nil {
		t.Error("the lock is free although peer is alive")
	}
	_ = p.Process.Kill()
	testenv.Eventually(t, "the lock is free", func() bool { return inspect(t, c, "demo").Holder == nil })
	if !isRunning(daemon) {
		t.Error("the daemon was stopped")
	}
}

// A suspended peer keeps its lock until the lease expires, even if its COMMAND has exited.
func TestSuspendedPeerKeepsItsLock(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	dir := t.TempDir()
	p := peerLock(t, r, "--ttl", "1m", "demo", "--", "sh", "-c", `echo $$ >"$0/command"; until test -e "$0/end"; do sleep 0.02; done`, dir)
	p.Stdout = nil
	p.Stderr = nil
	p.start()
	command := awaitNumber(t, dir+"/command")
	guard := guardOf(t, p.Process.Pid)
	p.suspend()
	if err := os.WriteFile(dir+"/end", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "COMMAND ends", func() bool { return !isRunning(command) })
	for end := time.Now().Add(500 * time.Millisecond); time.Now().Before(end); {
		if info := inspect(t, c, "demo"); info.Holder == nil || info.Holder.PID != p.Process.Pid {
			t.Fatalf("Inspect = %+v, want the suspended peer to still hold the lock", info)
		}
	}
	if !isRunning(guard) {
		t.Error("the guard process exited before the lock was released")
	}
	// If peer is killed between COMMAND's exit and the release, the lock is freed before the lease
	// expires.
	_ = p.Process.Kill()
	start := time.Now()
	testenv.Eventually(t, "the lock is free", func() bool { return inspect(t, c, "demo").Holder == nil })
	t.Logf("free after %v", time.Since(start))
	testenv.Eventually(t, "the guard ends", func() bool { return !isRunning(guard) })
}

// The guard knows the Redis password, but the password does not appear in the command line or
// environment of either the guard or COMMAND.
func TestRedisPasswordIsNotInChildArgumentsOrEnvironment(t *testing.T) {
	t.Parallel()
	const secret = "hush-hush"
	r := testredis.Start(t, "--requirepass", secret)
	dir := t.TempDir()
	start := func() *process {
		p := peerLock(t, nil, "--ttl", "10m", "demo", "--", "sh", "-c", `env >"$0/env"; echo $$ >"$0/command"; exec sleep 60`, dir)
		p.Env = append(p.Env, "PEER_REDIS_URL=redis://:"+secret+"@"+r.Addr())
		p.Stdout = nil
		p.Stderr = nil
		return p.start()
	}
	p := start()
	command := awaitNumber(t, dir+"/command")
	guard := guardOf(t, p.Process.Pid)
	for _, file := range []string{
		dir + "/env",
		fmt.Sprintf("/proc/%d/cmdline", guard), fmt.Sprintf("/proc/%d/environ", guard),
		fmt.Sprintf("/proc/%d/cmdline", command), fmt.Sprintf("/proc/%d/environ", command),
	} {
		var b []byte
		testenv.Eventually(t, file+" says something", func() bool { // empty during an exec
			b, _ = os.ReadFile(file)
			return len(b) > 0
		})
		if strings.Contains(string(b), secret) {
			t.Errorf("%s contains the password: %q", file, b)
		}
	}
	// The guard uses the password to release the lock when peer is killed.
	if err := os.Remove(dir + "/command"); err != nil {
		t.Fatal(err)
	}
	_ = p.Process.Kill()
	next := start()
	awaitNumber(t, dir+"/command") // would take ten minutes if the guard lacked the password
	// Stop peer gracefully. If it were killed, its guard would outlive the test and keep trying to
	// reach Redis.
	_ = next.Process.Signal(syscall.SIGTERM)
	next.code()
	testenv.Eventually(t, "the first guard ends", func() bool { return !isRunning(guard) })
}

// The next waiter starts its guard in advance. That guard ends with the waiter, and is replaced if it
// dies before the lock is granted.
func TestWaiterStartsGuardProcessBeforeItGetsTheLock(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	held, err := c.Acquire(context.Background(), "demo", lockclient.WithTTL(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		p := peerLock(t, r, "demo", "--", "true").start()
		guard := guardOf(t, p.Process.Pid)
		_ = p.Process.Signal(s)
		if got := p.code(); got != 128+int(s) {
			t.Errorf("%v: exit status %d, want 128 plus the signal: %s", s, got, &p.errOut)
		}
		testenv.Eventually(t, "its guard ends", func() bool { return !isRunning(guard) })
		if n := len(inspect(t, c, "demo").Waiters); n != 0 {
			t.Errorf("%v: the queue still has %d waiters, want 0", s, n)
		}
	}
	for _, hurt := range []bool{false, true} {
		p := peerLock(t, r, "demo", "--", "sh", "-c", `echo "$PEER_LOCK_FENCE $PPID"`).start()
		guard := guardOf(t, p.Process.Pid)
		if hurt {
			_ = syscall.Kill(guard, syscall.SIGKILL)
		}
		if err := held.Release(context.Background()); err != nil {
			t.Fatal(err)
		}
		if got := p.code(); got != 0 {
			t.Errorf("peer lock: exit status %d, want 0: %s", got, &p.errOut)
		}
		var fence uint64
		var parent int
		if _, err := fmt.Sscan(p.out.String(), &fence, &parent); err != nil || fence <= held.Fence() || (parent == guard) == hurt {
			t.Errorf("fence %d, parent %d, prepared guard %d, guard killed = %v, error %v; want a higher fence, and a new guard only if it was killed", fence, parent, guard, hurt, err)
		}
		if held, err = c.Acquire(context.Background(), "demo", lockclient.WithTTL(10*time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
}

// A guard that was suspended with SIGSTOP is resumed at the next renewal, and COMMAND exits
// normally.
func TestLockRenewalResumesASuspendedGuardProcess(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	p := peerLock(t, testredis.Start(t), "--ttl", "4s", "--grace", "100ms", "demo", "--", "sh", "-c", "sleep 5; echo done").start()
	guard := guardOf(t, p.Process.Pid)
	testenv.Eventually(t, "COMMAND runs", func() bool { return len(childrenOf(guard)) == 1 })
	_ = syscall.Kill(guard, syscall.SIGSTOP) // possibly before peer knows that COMMAND has started
	if got := p.code(); got != 0 || p.out.String() != "done\n" {
		t.Errorf("peer lock: exit status %d, want 0 and \"done\"; stdout %q, stderr: %s", got, &p.out, &p.errOut)
	}
}

// If peer is killed before it learns that it was granted the lock, the lock is still released
// promptly.
func TestLockIsFreedIfPeerDiesDuringTheGrant(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	held, err := c.Acquire(context.Background(), "demo", lockclient.WithTTL(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	p := peerLock(t, r, "--ttl", "10m", "demo", "--", "true").start()
	guardOf(t, p.Process.Pid)
	testenv.Eventually(t, "both processes have subscribed to Redis", func() bool { return r.Listeners() == 2 })
	p.suspend()
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	if info := inspect(t, c, "demo"); info.Holder == nil || info.Holder.PID != p.Process.Pid {
		t.Fatalf("Inspect = %+v, want the lock granted to the suspended peer", info)
	}
	start := time.Now()
	_ = p.Process.Kill()
	// Without a release, the unclaimed grant would last 30 s.
	testenv.Eventually(t, "the lock is free", func() bool { return inspect(t, c, "demo").Holder == nil })
	t.Logf("free after %v", time.Since(start))
}

// peer cannot kill a COMMAND that runs as another user. It reports this immediately and only once,
// and does not claim to have stopped COMMAND.
func TestLockReportsAnUnkillableCommand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	setpriv, err := exec.LookPath("setpriv")
	if os.Geteuid() != 0 || err != nil {
		t.Skip("needs root and setpriv")
	}
	r := testredis.Start(t)
	c := lockClient(t, r)
	// Drop CAP_KILL, so that even root cannot kill another user's process.
	p := peerLock(t, r, "demo", "--", setpriv, "--reuid", "65534", "--clear-groups", "sh", "-c", `trap "" TERM; echo ready; sleep 5`)
	p.Args = append([]string{setpriv, "--bounding-set", "-kill", p.Path}, p.Args[1:]...)
	p.Path = setpriv
	p.start()
	testenv.Eventually(t, "COMMAND is another user", func() bool { return p.out.String() == "ready\n" })
	if _, err := c.ForceRelease(t.Context(), "demo"); err != nil {
		t.Fatal(err)
	}
	if got := p.code(); got != exit.LockLost || strings.Count(p.errOut.String(), "cannot be stopped") != 1 || !strings.Contains(p.errOut.String(), "ended by itself") {
		t.Errorf("peer lock: exit status %d, want 76, one \"cannot be stopped\" and \"ended by itself\": %s", got, &p.errOut)
	}
}

// peer is killed while Redis is stalled. The guard keeps trying to release the lock for as long as
// the lock may still be held, but does not keep COMMAND's output open. TERM makes the guard give
// up.
func TestGuardProcessRetriesReleaseWhileRedisHangs(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	t.Cleanup(r.Heal)
	p := peerLock(t, r, "--ttl", "3m", "demo", "--", "sh", "-c", "echo ready; exec sleep 60")
	p.WaitDelay = time.Minute
	p.start()
	testenv.Eventually(t, "COMMAND runs", func() bool { return p.out.String() == "ready\n" })
	guard := guardOf(t, p.Process.Pid)
	r.Stall()
	_ = p.Process.Kill()
	p.code() // also waits until the output pipes are closed
	if !isRunning(guard) {
		t.Fatal("the guard process exited while Redis hangs, want it to keep retrying the release")
	}
	_ = syscall.Kill(guard, syscall.SIGTERM)
	testenv.Eventually(t, "the guard gives up", func() bool { return !isRunning(guard) })
}

// COMMAND starts a job in a separate session, as su -c does. The job survives only if COMMAND exits
// on its own.
func TestStoppedJobExitsBeforeTheLockIsReleased(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		then   string
		signal syscall.Signal // to peer
		spared bool
	}{
		"TERM to peer":                {then: "wait", signal: syscall.SIGTERM},
		"INT that COMMAND handles":    {then: "wait", signal: syscall.SIGINT},
		"COMMAND is killed":           {then: "kill -9 $$"},
		"a shell reports the signal":  {then: "sh -c 'kill $$'; exit $?", spared: true},
		"COMMAND fails by itself":     {then: "exit 3", spared: true},
		"COMMAND ends after a reload": {then: "wait", signal: syscall.SIGHUP, spared: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "pid")
			script := `trap 'exit 0' INT HUP; setsid sh -c 'echo $$ >"$0"; exec sleep 60' "$0" >/dev/null 2>&1 &
				until test -s "$0"; do sleep 0.01; done; ` + tt.then
			p := peerLock(t, testredis.StartAny(t), "demo", "--", "sh", "-c", script, file).start()
			job := awaitNumber(t, file)
			if tt.signal != 0 {
				_ = p.Process.Signal(tt.signal)
			}
			p.code()
			running := isRunning(job)
			if running {
				_ = syscall.Kill(job, syscall.SIGKILL)
			}
			if running != tt.spared {
				t.Errorf("job running = %v, want %v", running, tt.spared)
			}
		})
	}
}
