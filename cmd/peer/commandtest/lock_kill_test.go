//go:build linux

package commandtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// TestKilledJobIsDeadBeforeTheNextStarts measures what a kill -9 costs. A holder runs a COMMAND with descendants, another peer
// waits, and some of the holder's processes are killed. The next COMMAND must start soon after the
// last process of the first one has died, and never before.
//
// PEER_TEST_KILLS=N repeats every combination of victims and moment N times; -v prints each pause.
// An N of 20 takes about ten minutes.
const killsVar = "PEER_TEST_KILLS"

// killTTL is the lock's TTL. A renewed lease always has at least a third of it left, so a shorter
// pause proves that the next holder did not wait for the lease to expire.
const killTTL = time.Minute

// expiringTTL is the lock's TTL in the rounds that must wait for the lease to expire.
const expiringTTL = 12 * time.Second

// A victimSet selects which of a holder's processes are killed with SIGKILL.
type victimSet struct {
	name                 string
	peer, guard, command bool
	// maxPause is the longest allowed time until the next COMMAND starts.
	maxPause time.Duration
	// scripts are the COMMANDs to try: a single process, one with a child that ignores TERM, and one
	// that also has such a child in a session of its own.
	scripts []string
}

const (
	scriptAlone      = `exec sleep 60`
	scriptWithChild  = `sh -c 'trap "" TERM; while :; do sleep 0.1; done' & (sleep 60 &); : >"$0/ready"; while :; do sleep 0.02; done`
	scriptWithDaemon = `setsid sh -c 'trap "" TERM; while :; do sleep 0.1; done' & ` + scriptWithChild
)

var victims = []victimSet{
	{name: "peer", peer: true, maxPause: killTTL / 4, scripts: []string{scriptAlone, scriptWithChild, scriptWithDaemon, "trap '' TERM; " + scriptWithDaemon}},
	{name: "COMMAND", command: true, maxPause: killTTL / 4, scripts: []string{scriptAlone, scriptWithChild}},
	{name: "guard", guard: true, maxPause: killTTL / 4, scripts: []string{scriptAlone, scriptWithChild, scriptWithDaemon}},
	// No daemon here, because a daemon is allowed to survive if the guard sees COMMAND die first
	// and peer second. TestDaemonDoesNotKeepTheLockOfAKilledJob covers that order, and the "peer"
	// row covers the reverse.
	{name: "peer and COMMAND", peer: true, command: true, maxPause: killTTL / 4, scripts: []string{scriptAlone, scriptWithChild}},
	// No process is left to release the lock, so the lease must expire.
	{name: "peer, guard and COMMAND", peer: true, guard: true, command: true, maxPause: expiringTTL * 2, scripts: []string{scriptAlone}},
}

// killMoments are the times of the kill, counted from the grant of the lock: during the handover and
// COMMAND's start; at the first renewal, 100 ms later; in the steady state; and while COMMAND
// exits and the lock is released.
var killMoments = []struct {
	name string
	wait func(testenv.Rand) time.Duration
	slow time.Duration // the delay added to Redis's round trips meanwhile
	ends bool          // COMMAND ends by itself now
}{
	{name: "hand-over", wait: func(r testenv.Rand) time.Duration { return r.Duration(100 * time.Millisecond) }},
	{name: "renewal", wait: func(r testenv.Rand) time.Duration { return 150*time.Millisecond + r.Duration(150*time.Millisecond) }, slow: 20 * time.Millisecond},
	{name: "rest", wait: func(r testenv.Rand) time.Duration { return 300*time.Millisecond + r.Duration(time.Second) }},
	{name: "release", wait: func(r testenv.Rand) time.Duration { return r.Duration(15 * time.Millisecond) }, ends: true},
}

func TestKilledJobIsDeadBeforeTheNextStarts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	rounds, _ := strconv.Atoi(os.Getenv(killsVar))
	for name, start := range map[string]func(testing.TB) *testredis.Server{
		"redis":    func(t testing.TB) *testredis.Server { return testredis.Start(t) },
		"embedded": testredis.StartEmbedded,
		"agent":    func(t testing.TB) *testredis.Server { return testredis.Start(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			random := testenv.NewRand(0)
			r := start(t)
			c := lockClient(t, r)
			addr := "" // the agent that holds the locks, if any
			if name == "agent" {
				addr = startLockAgent(t, r)
			}
			for _, v := range victims {
				if addr != "" {
					v.maxPause = killTTL / 4 // the agent notices even if all are killed
				}
				for _, m := range killMoments {
					// By default, slow combinations run only in the steady state.
					waitsForLease := v.guard && v.peer && addr == ""
					oneMomentOnly := name == "embedded" || waitsForLease
					if rounds == 0 && m.name != "rest" && oneMomentOnly {
						continue
					}
					ttl := killTTL
					if waitsForLease {
						ttl = expiringTTL
					}
					var pauses []time.Duration
					for i := range max(rounds, 1) {
						k := killRound{t: t, r: r, c: c, addr: addr, ttl: ttl, victim: v, name: fmt.Sprintf("%s-%s-%d", v.name, m.name, i)}
						if pause, ran := k.run(m.wait(random), m.slow, m.ends, v.scripts[(len(v.scripts)-1+i)%len(v.scripts)]); ran {
							pauses = append(pauses, pause)
						}
					}
					slices.Sort(pauses)
					if n := len(pauses); n > 0 {
						t.Logf("%-24s at %-10s next begins after %4d ms, median of %d; %4d … %d ms", v.name, m.name,
							pauses[n/2].Milliseconds(), n, pauses[0].Milliseconds(), pauses[n-1].Milliseconds())
					}
				}
			}
		})
	}
}

// killRound is one round of TestKilledJobIsDeadBeforeTheNextStarts.
type killRound struct {
	t      *testing.T
	r      *testredis.Server
	c      *lockclient.Client
	addr   string // the agent's address, or "" to use Redis directly
	ttl    time.Duration
	victim victimSet
	name   string // the name of the lock
}

// run kills the victims after wait. It returns the time from the death of the first COMMAND's last
// process until the next COMMAND started; ran is false if the first COMMAND never started.
//
// The processes of the first COMMAND keep two files locked for as long as one of them lives. The next
// COMMAND tests one file when it starts, and the test polls the other.
func (k killRound) run(wait, slow time.Duration, ends bool, script string) (pause time.Duration, ran bool) {
	t := k.t
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"alive", "watch"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if ends {
		// Start no daemon, because it would be allowed to outlive COMMAND.
		script = `: >"$0/ready"; until test -e "$0/end"; do sleep 0.005; done`
		if !k.victim.peer || !k.victim.guard { // peer or the guard survives to stop the child
			script = `(trap '' TERM; sleep 60) & ` + script
		}
	}
	held, err := k.c.Acquire(context.Background(), k.name)
	if err != nil {
		t.Fatal(err)
	}
	first := k.lock("sh", "-c", `exec 8<"$0/alive" 9<"$0/watch"; flock -s 8; flock -s 9; echo $$ >"$0/command"; `+script, dir)
	k.awaitWaiters(1)
	next := k.lock("sh", "-c", `flock -n -x 9 9<"$0/alive" || echo alive; date +%s%N`, dir)
	k.awaitWaiters(2)
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	if ends {
		awaitNumber(t, dir+"/command")
		testenv.Eventually(t, "COMMAND is ready", func() bool { _, err := os.Stat(dir + "/ready"); return err == nil })
		if err := os.WriteFile(dir+"/end", nil, 0o600); err != nil {
			t.Fatal(err)
		}
	} else if wait > 100*time.Millisecond {
		awaitNumber(t, dir+"/command") // wait until COMMAND is running
	}
	k.r.Slow(slow)
	time.Sleep(wait)
	died := time.Now()
	for !k.killVictims(first.Process.Pid) { // the victims have not started yet
		time.Sleep(time.Millisecond)
		died = time.Now()
	}
	k.r.Slow(0)
	if at := k.lastAlive(dir+"/watch", next); !at.IsZero() {
		died = at
	}
	if got := next.code(); got != 0 {
		t.Errorf("%s: the next peer process exited with %d, want 0: %s", k.name, got, &next.errOut)
		return 0, false
	}
	f := strings.Fields(next.out.String())
	if f[0] == "alive" {
		t.Errorf("%s, after %v, with %q: a process of COMMAND was alive when the next began", k.name, wait, script)
	}
	at, err := strconv.ParseInt(f[len(f)-1], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	// If COMMAND never started, the guard may not know of the grant, so maxPause does not apply.
	if _, err := os.Stat(dir + "/command"); err != nil {
		return 0, false
	}
	pause = time.Unix(0, at).Sub(died)
	if pause > k.victim.maxPause {
		t.Errorf("%s, after %v, with %q: the next holder started after %v, want at most %v", k.name, wait, script, pause, k.victim.maxPause)
	}
	return pause, true
}

func (k killRound) lock(command ...string) *process {
	k.t.Helper()
	p := peerLock(k.t, k.r, append([]string{"--ttl", k.ttl.String(), "--grace", "300ms", k.name, "--"}, command...)...)
	if k.addr != "" {
		p.viaAgent(k.addr)
	}
	if command[2][0] == 'e' {
		// Orphaned children must not keep the test's pipes open.
		p.Stdout = nil
		p.Stderr = nil
	}
	return p.start()
}

func (k killRound) awaitWaiters(n int) {
	k.t.Helper()
	testenv.Eventually(k.t, "peer is in the lock's queue", func() bool { return len(inspect(k.t, k.c, k.name).Waiters) == n })
}

// killVictims kills the victims that exist now. It returns false if none has started yet and the
// holder still runs, so that the caller must try again.
func (k killRound) killVictims(peer int) bool {
	var pids []int
	guards := childrenOf(peer)
	if k.victim.peer {
		pids = append(pids, peer)
	}
	for _, guard := range guards {
		if k.victim.command {
			pids = append(pids, commandsOf(guard)...)
		}
		if k.victim.guard && (k.victim.peer || len(commandsOf(guard)) > 0) { // an idle guard would just be replaced
			pids = append(pids, guard)
		}
	}
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	return len(pids) > 0 || !isRunning(peer)
}

// lastAlive returns the last time at which file was seen locked before next ended, or the zero time.
func (k killRound) lastAlive(file string, next *process) (last time.Time) {
	f, err := os.Open(file)
	if err != nil {
		k.t.Fatal(err)
	}
	defer f.Close()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	timeout := time.After(2 * killTTL)
	for {
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
			last = time.Now()
		} else {
			_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		}
		select {
		case <-next.ended:
			return last
		case <-timeout:
			k.t.Fatalf("%s: the next holder did not exit", k.name)
		case <-tick.C:
		}
	}
}

// commandsOf returns the children of a guard that belong to COMMAND. While a guard starts COMMAND it
// also has a placeholder child, whose command line is the guard's name, or empty during its exec.
func commandsOf(guard int) []int {
	return slices.DeleteFunc(childrenOf(guard), func(pid int) bool {
		cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		return len(cmdline) == 0 || strings.HasPrefix(string(cmdline), "lock-guard")
	})
}

// childrenOf returns the direct children of a process.
func childrenOf(pid int) (pids []int) {
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range tasks {
		b, _ := os.ReadFile(file)
		for f := range strings.FieldsSeq(string(b)) {
			if n, err := strconv.Atoi(f); err == nil {
				pids = append(pids, n)
			}
		}
	}
	return pids
}
