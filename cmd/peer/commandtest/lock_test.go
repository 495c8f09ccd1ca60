//go:build linux

package commandtest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

func lockClient(t testing.TB, r *testredis.Server) *lockclient.Client {
	t.Helper()
	c, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Node: "test"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func inspect(t testing.TB, c *lockclient.Client, name string) lockclient.Info {
	t.Helper()
	info, err := c.Inspect(context.Background(), name)
	if err != nil {
		t.Fatal(err)
	}
	return info
}

func fileEquals(t testing.TB, path, want string) func() bool {
	return func() bool { b, _ := os.ReadFile(path); return string(b) == want }
}

func awaitNumber(t testing.TB, path string) int {
	t.Helper()
	n := 0
	testenv.Eventually(t, "a number in "+path, func() bool {
		b, _ := os.ReadFile(path)
		var err error
		n, err = strconv.Atoi(strings.TrimSpace(string(b)))
		return err == nil && bytes.HasSuffix(b, []byte("\n"))
	})
	return n
}

// stateOf returns the state of a process as in /proc/PID/stat, or "" if there is none.
func stateOf(pid int) string {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return ""
	}
	return strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))[0]
}

// isRunning reports whether the process exists and is not a zombie.
func isRunning(pid int) bool { return !slices.Contains([]string{"", "Z", "X"}, stateOf(pid)) }

func TestLockExitsWithTheCommandsExitStatus(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	for _, c := range []struct {
		command []string
		want    int
	}{
		{[]string{"true"}, 0},
		{[]string{"sh", "-c", "exit 3"}, 3},
		{[]string{"sh", "-c", "exit 75"}, 75},
		{[]string{"sh", "-c", "exit 255"}, 255},
		{[]string{"sh", "-c", "kill -9 $$"}, 137},
		{[]string{"sh", "-c", "kill -INT $$"}, 130},
		{[]string{"no-such-command"}, 127},
		{[]string{"/no/such/command"}, 127},
		{[]string{"/etc/passwd"}, 126},
		{[]string{"/etc"}, 126},
	} {
		p := peerLock(t, r, append([]string{"demo", "--"}, c.command...)...)
		if got := p.run(); got != c.want {
			t.Errorf("%v: exit status %d, want %d; stderr: %s", c.command, got, c.want, &p.errOut)
		}
		if said := p.errOut.Len() > 0; said != (c.want == 126 || c.want == 127) {
			t.Errorf("%v: stderr = %q, want a message only for status 126 and 127", c.command, &p.errOut)
		}
	}
	if info := inspect(t, lockClient(t, r), "demo"); info.Holder != nil {
		t.Errorf("the lock is still held by %v, want it released", info.Holder)
	}
}

func TestLockPassesStdinArgumentsAndEnvironmentToCommand(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	var fences []uint64
	for range 2 {
		p := peerLock(t, r, "demo", "--", "sh", "-c", `cat; echo "$PEER_LOCK_NAME"; echo "$PEER_LOCK_FENCE"; env; echo "[$1]"; echo err >&2`, "sh", "a  b\xff")
		p.Env = append(p.Env, "PEER_HTTP_TOKEN=secret", "PEER_REDIS_PASSWORD_FILE=", "MY_PASSWORD=mine", "PEER_LOCK_FENCE=old")
		p.Stdin = strings.NewReader("from stdin\n")
		if code := p.run(); code != 0 {
			t.Fatalf("peer lock: exit status %d, want 0: %s", code, &p.errOut)
		}
		lines := strings.Split(p.out.String(), "\n")
		if lines[0] != "from stdin" || lines[1] != "demo" {
			t.Errorf("COMMAND's stdin and lock name = %q, want \"from stdin\" and \"demo\"", lines[:2])
		}
		fence, err := strconv.ParseUint(lines[2], 10, 64)
		if err != nil {
			t.Errorf("COMMAND got the fence %q, want a number", lines[2])
		}
		fences = append(fences, fence)
		if !strings.Contains(p.out.String(), "[a  b\xff]\n") {
			t.Error("COMMAND did not receive its arguments unchanged")
		}
		for _, bad := range []string{"secret", "PEER_LOCK_GUARD", "PEER_LOCK_FENCE=old"} {
			if strings.Contains(p.out.String(), bad) {
				t.Errorf("%s is in COMMAND's environment", bad)
			}
		}
		if !strings.Contains(p.out.String(), "MY_PASSWORD=mine\n") {
			t.Error("MY_PASSWORD is missing from COMMAND's environment, want it passed on")
		}
		if p.errOut.String() != "err\n" {
			t.Errorf("stderr = %q, want only COMMAND's line", &p.errOut)
		}
	}
	if fences[1] <= fences[0] {
		t.Errorf("fences %v do not rise", fences)
	}
}

// A nested `peer lock` warns if it is waiting for the lock that its enclosing COMMAND holds. A
// daemon that has outlived that COMMAND waits without a warning.
func TestNestedLockOfTheSameNameWarns(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	addr := startLockAgent(t, r)
	for _, way := range []string{"redis", "agent"} {
		for outer, want := range map[string]bool{
			`exec peer lock between -- peer lock --wait 3s "$0" -- true`:                true,
			`exec peer lock --wait 3s "$0" -- true`:                                     true,
			`PEER_LOCK_FENCE=1700000000000000 exec peer lock --wait 300ms "$0" -- true`: false,
			`PEER_LOCK_NAME=other exec peer lock --wait 300ms "$0" -- true`:             false,
		} {
			p := peerLock(t, r, way, "--", "sh", "-c", outer, way)
			if way == "agent" {
				p.viaAgent(addr)
			}
			got := p.run()
			if said := strings.Count(p.errOut.String(), "take the lock only once"); got != exit.Timeout || (said == 1) != want {
				t.Errorf("%s, %s: exit status %d, want 75, with a warning only inside the holder's COMMAND: %s", way, outer, got, &p.errOut)
			}
		}
	}
}

// The password file can be a pipe, for example from a password manager.
func TestLockReadsThePasswordFromAPipe(t *testing.T) {
	t.Parallel()
	r := testredis.Start(t, "--requirepass", "secret")
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	if _, err := out.WriteString("secret\n"); err != nil {
		t.Fatal(err)
	}
	out.Close()
	p := peerLock(t, r, "demo", "--", "true")
	p.ExtraFiles = []*os.File{in}
	p.Env = append(p.Env, "PEER_REDIS_PASSWORD_FILE=/dev/fd/3")
	if got := p.run(); got != 0 {
		t.Errorf("peer lock: exit status %d, want 0: %s", got, &p.errOut)
	}
}

func TestLockTimeoutDoesNotRunCommand(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	held, err := lockClient(t, r).Acquire(context.Background(), "demo", lockclient.WithCommand("backup"))
	if err != nil {
		t.Fatal(err)
	}
	ran := filepath.Join(t.TempDir(), "ran")
	for _, c := range []struct {
		flags []string
		want  int
	}{
		{[]string{"--wait", "0"}, 75},
		{[]string{"--wait", "0", "--exit-on-timeout", "0"}, 0},
		{[]string{"--wait", "2s"}, 75},
		{[]string{"--wait", "2s", "--exit-on-timeout", "9"}, 9},
	} {
		start := time.Now()
		p := peerLock(t, r, append(c.flags, "demo", "--", "touch", ran)...)
		if got := p.run(); got != c.want {
			t.Errorf("%v: exit status %d, want %d", c.flags, got, c.want)
		}
		s := p.errOut.String()
		asExpected := s == ""
		if c.want != 0 {
			namesHolder := strings.Contains(s, "held by test (pid "+strconv.Itoa(os.Getpid())+", backup)")
			asExpected = namesHolder && strings.Count(s, "\n") == 1
		}
		if !asExpected {
			t.Errorf("peer lock %v on a held lock printed unexpected stderr: %q", c.flags, s)
		}
		if d := time.Since(start); d > 12*time.Second {
			t.Errorf("%v: took %v, want at most 12s", c.flags, d)
		}
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("COMMAND ran without the lock")
	}
	if n := len(inspect(t, lockClient(t, r), "demo").Waiters); n != 0 {
		t.Errorf("the queue still has %d waiters, want 0", n)
	}
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	if got := peerLock(t, r, "--wait", "0", "demo", "--", "touch", ran).run(); got != 0 {
		t.Errorf("--wait 0 on a free lock: exit status %d, want 0", got)
	}
}

func TestLockExitStatusIdentifiesTheRedisError(t *testing.T) {
	t.Parallel()
	p := peerLock(t, nil, "--wait=1h", "demo", "--", "true")
	if got := p.run(); got != 69 || !strings.Contains(p.errOut.String(), "no Redis is configured") {
		t.Errorf("peer lock with no Redis configured: exit status %d, want 69 and the reason: %s", got, &p.errOut)
	}
	p = peerLock(t, nil, "--redis", "redis://"+freeAddr(), "demo", "--", "true")
	if got := p.run(); got != 69 || !strings.Contains(p.errOut.String(), "refused") {
		t.Errorf("peer lock when Redis refuses connections: exit status %d, want 69 and the reason: %s", got, &p.errOut)
	}
	p = peerLock(t, nil, "demo", "--", "true")
	p.Env = append(p.Env, "PEER_REDIS_URL=bad://x")
	if got := p.run(); got != 78 {
		t.Errorf("peer lock with an invalid Redis URL: exit status %d, want 78: %s", got, &p.errOut)
	}
	r := testredis.Start(t, "--requirepass", "secret")
	p = peerLock(t, r, "demo", "--", "true")
	if got := p.run(); got != 77 || !strings.Contains(p.errOut.String(), "password") {
		t.Errorf("peer lock without the Redis password: exit status %d, want 77 and the reason: %s", got, &p.errOut)
	}
	p = peerLock(t, nil, "demo", "--", "true")
	p.Env = append(p.Env, "PEER_REDIS_URL=redis://:wrong@"+r.Addr())
	if got := p.run(); got != 77 || strings.Contains(p.errOut.String(), "wrong@") {
		t.Errorf("peer lock with a wrong Redis password: exit status %d, want 77 and the password hidden: %s", got, &p.errOut)
	}
	p = peerLock(t, nil, "demo", "--", "true")
	p.Env = append(p.Env, "PEER_REDIS_URL=redis://:secret@"+r.Addr())
	if got := p.run(); got != 0 {
		t.Errorf("peer lock with the correct Redis password: exit status %d, want 0: %s", got, &p.errOut)
	}
}

// An unresponsive Redis is reported promptly as unavailable. It must not look like a held lock, for
// which --exit-on-timeout 0 would silently skip the work.
func TestLockReportsHungRedisAsUnavailable(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	r.Stall()
	t.Cleanup(r.Heal)
	for _, flags := range [][]string{
		{"--wait", "0", "--exit-on-timeout", "0"},
		{"--wait", "10ms", "--exit-on-timeout", "0"},
		{"--wait", "1s", "--exit-on-timeout", "0"},
		{"--wait", "2s"},
	} {
		start := time.Now()
		p := peerLock(t, r, append(flags, "demo", "--", "true")...).realTimeouts()
		// The wait and the first ping time out together, so either message may appear.
		if got := p.run(); got != exit.Unavailable || !regexp.MustCompile(`no answer (for|within)`).MatchString(p.errOut.String()) {
			t.Errorf("%v: exit status %d, want %d; stderr: %s", flags, got, exit.Unavailable, &p.errOut)
		}
		if d := time.Since(start); d > lockclient.DefaultTTL/2 { // takes 2.7 s on an idle machine
			t.Errorf("%v: took %v, want at most half the default TTL", flags, d)
		}
	}
}

// A wait that is shorter than the round trip to Redis still reports the holder.
func TestLockShortWaitReportsHolderOnASlowLink(t *testing.T) {
	// Not parallel: the slow round trips use up half of the two seconds that Redis has to answer.
	slow.Test(t)
	r := testredis.StartAny(t)
	if _, err := lockClient(t, r).Acquire(context.Background(), "demo"); err != nil {
		t.Fatal(err)
	}
	r.Slow(200 * time.Millisecond)
	t.Cleanup(r.Heal)
	for wait, want := range map[string]int{"0": exit.Timeout, "10ms": exit.Timeout} {
		p := peerLock(t, r, "--wait", wait, "demo", "--", "true")
		if got := p.run(); got != want || !strings.Contains(p.errOut.String(), "held by test") {
			t.Errorf("--wait %s: exit status %d, want %d; stderr: %s", wait, got, want, &p.errOut)
		}
	}
}

// If too few replicas acknowledge the grant, peer releases the lock and does not run COMMAND.
func TestLockWaitsForReplicas(t *testing.T) {
	t.Parallel()
	r := testredis.Start(t)
	ran := filepath.Join(t.TempDir(), "ran")
	p := peerLock(t, r, "--wait-replicas", "1", "--ttl", "4s", "demo", "--", "touch", ran)
	if got := p.run(); got != exit.Unavailable || !strings.Contains(p.errOut.String(), "demo was released again: lock not replicated: 0 of 1 replicas") {
		t.Errorf("peer lock: exit status %d, want 69 and the reason: %s", got, &p.errOut)
	}
	p = peerLock(t, r, "demo", "--", "touch", ran)
	p.Env = append(p.Env, "PEER_REDIS_WAIT_REPLICAS=-1")
	if got := p.run(); got != exit.Config {
		t.Errorf("peer lock with PEER_REDIS_WAIT_REPLICAS=-1: exit status %d, want 78: %s", got, &p.errOut)
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("COMMAND ran without the lock")
	}
	if info := inspect(t, lockClient(t, r), "demo"); info.Holder != nil {
		t.Errorf("the lock is still held by %v, want it released", info.Holder)
	}
}

// A waiter that receives a terminating signal leaves the queue and never starts COMMAND.
func TestLockLeavesTheQueueOnASignal(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	held, err := c.Acquire(context.Background(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	ran := filepath.Join(t.TempDir(), "ran")
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		p := peerLock(t, r, "demo", "--", "touch", ran).start()
		testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, "demo").Waiters) == 1 })
		start := time.Now()
		_ = p.Process.Signal(syscall.SIGUSR1) // meant for COMMAND, so a waiter ignores it
		_ = p.Process.Signal(s)
		if got := p.code(); got != 128+int(s) {
			t.Errorf("%v: exit status %d, want 128 plus the signal: %s", s, got, &p.errOut)
		}
		if d := time.Since(start); d > 10*time.Second {
			t.Errorf("%v: exiting took %v, want at most 10s", s, d)
		}
		if n := len(inspect(t, c, "demo").Waiters); n != 0 {
			t.Errorf("%v: the queue still has %d waiters, want 0", s, n)
		}
		if p.errOut.Len() > 0 {
			t.Errorf("%v: stderr = %q, want nothing without a terminal", s, &p.errOut)
		}
	}
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("COMMAND ran without the lock")
	}
}

// While COMMAND runs, peer forwards each signal to COMMAND's process group exactly once. COMMAND
// decides whether to exit.
func TestLockForwardsEachSignalOnce(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2} {
		out := filepath.Join(t.TempDir(), "out")
		script := `trap 'echo got >>"$0"; test "$(wc -l <"$0")" = 3 && exit 7' INT TERM HUP QUIT USR1 USR2; echo ready >>"$0"; while :; do sleep 0.02; done`
		p := peerLock(t, r, "demo", "--", "sh", "-c", script, out).start()
		testenv.Eventually(t, "COMMAND runs", fileEquals(t, out, "ready\n"))
		_ = p.Process.Signal(s)
		testenv.Eventually(t, "the signal arrives", fileEquals(t, out, "ready\ngot\n"))
		_ = p.Process.Signal(s)
		if got := p.code(); got != 7 {
			t.Errorf("%v: exit status %d, want 7: %s", s, got, &p.errOut)
		}
		if !fileEquals(t, out, "ready\ngot\ngot\n")() {
			b, _ := os.ReadFile(out)
			t.Errorf("%v: COMMAND recorded %q, want the signal delivered once", s, b)
		}
	}
}

// If a signal is ignored when peer starts, as under nohup, COMMAND ignores it too.
func TestLockIgnoredSignalStaysIgnored(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	p := peerLock(t, r)
	p.Path, _ = exec.LookPath("sh")
	p.Args = []string{"sh", "-c", `trap '' HUP; exec peer lock demo -- sh -c 'grep SigIgn /proc/$$/status'`}
	if got := p.run(); got != 0 {
		t.Fatalf("peer lock: exit status %d, want 0: %s", got, &p.errOut)
	}
	mask, err := strconv.ParseUint(strings.Fields(p.out.String())[1], 16, 64)
	if err != nil || mask != 1<<(uint(syscall.SIGHUP)-1) {
		t.Errorf("COMMAND ignores %q, want SIGHUP alone", &p.out)
	}
}

func TestLockContendersRunInOrder(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	held, err := c.Acquire(context.Background(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(t.TempDir(), "log")
	var all []*process
	for i := range 4 {
		all = append(all, peerLock(t, r, "demo", "--", "sh", "-c", fmt.Sprintf(`echo %d in $PEER_LOCK_FENCE >>%s; sleep 0.05; echo %d out >>%[2]s`, i, log, i)).start())
		testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, "demo").Waiters) == i+1 })
	}
	if err := held.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if got := p.code(); got != 0 {
			t.Errorf("peer lock: exit status %d, want 0: %s", got, &p.errOut)
		}
	}
	b, _ := os.ReadFile(log)
	last := uint64(0)
	for i, line := range strings.Split(strings.TrimSpace(string(b)), "\n") {
		f := strings.Fields(line)
		if f[0] != strconv.Itoa(i/2) || f[1] != []string{"in", "out"}[i%2] {
			t.Fatalf("line %d of %q is out of order, want the contenders to run one at a time", i, b)
		}
		if len(f) == 3 {
			fence, _ := strconv.ParseUint(f[2], 10, 64)
			if fence <= last {
				t.Errorf("fence = %d, want it above the previous fence %d", fence, last)
			}
			last = fence
		}
	}
}

// stubbornScript is a COMMAND that starts two children, one of them in a separate session. All
// three processes ignore TERM, and each writes its PID to a file in the directory $0.
const stubbornScript = `trap '' TERM INT HUP
setsid sh -c 'trap "" TERM INT HUP; echo $$ >$0/far; while :; do sleep 1; done' $0 &
sh -c 'trap "" TERM INT HUP; echo $$ >$0/child; while :; do sleep 1; done' $0 &
echo $$ >$0/command
while :; do sleep 1; done`

// startStubborn starts stubbornScript under a lock, and returns the holder and the script's three PIDs.
func startStubborn(t *testing.T, r *testredis.Server, flags ...string) (*process, []int) {
	t.Helper()
	dir := t.TempDir()
	p := peerLock(t, r, append(flags, "demo", "--", "sh", "-c", stubbornScript, dir)...)
	// Orphaned children must not keep the test's pipes open.
	p.Stdout = nil
	p.Stderr = nil
	p.realTimeouts().start()
	pids := []int{awaitNumber(t, dir+"/command"), awaitNumber(t, dir+"/child"), awaitNumber(t, dir+"/far")}
	t.Cleanup(func() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	})
	return p, pids
}

// startNextHolder starts a waiter whose COMMAND immediately prints which of the given PIDs are
// still running.
func startNextHolder(t *testing.T, r *testredis.Server, pids []int) *process {
	t.Helper()
	script := `for p; do case $(cut -d' ' -f3 /proc/$p/stat 2>/dev/null) in ''|Z|X) ;; *) echo $p;; esac; done`
	args := []string{"demo", "--", "sh", "-c", script, "sh"}
	for _, pid := range pids {
		args = append(args, strconv.Itoa(pid))
	}
	return peerLock(t, r, args...).start()
}

// Whatever happens to the holder, COMMAND and all its descendants are dead before the next holder
// starts.
func TestCommandIsDeadBeforeTheNextHolderStarts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, c := range []struct {
		name string
		hurt func(p *process, r *testredis.Server)
		heal func(p *process, r *testredis.Server)
		back func(r *testredis.Server) // restores Redis five seconds later
		ttl  string                    // "4s" if empty
		want int
	}{
		{
			name: "peer killed",
			hurt: func(p *process, _ *testredis.Server) { _ = p.Process.Kill() },
			want: 137,
		},
		{
			name: "its process group killed",
			hurt: func(p *process, _ *testredis.Server) { _ = syscall.Kill(-p.Process.Pid, syscall.SIGKILL) },
			want: 137,
		},
		{
			name: "peer stopped",
			hurt: func(p *process, _ *testredis.Server) { _ = p.Process.Signal(syscall.SIGSTOP) },
			heal: func(p *process, _ *testredis.Server) { _ = p.Process.Signal(syscall.SIGCONT) },
			ttl:  "12s", // the next holder starts at once; each second of TTL gives COMMAND 10 ms to die
			want: exit.LockLost,
		},
		{
			name: "Redis cut off",
			hurt: func(_ *process, r *testredis.Server) { r.Cut() },
			back: (*testredis.Server).Heal,
			want: exit.LockLost,
		},
		{
			name: "Redis stalled",
			hurt: func(_ *process, r *testredis.Server) { r.Stall() },
			back: (*testredis.Server).Heal,
			want: exit.LockLost,
		},
		{
			name: "Redis killed, and back empty",
			hurt: func(_ *process, r *testredis.Server) { r.Kill() },
			back: (*testredis.Server).RestartEmpty,
			want: exit.LockLost,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := testredis.StartAny(t)
			p, pids := startStubborn(t, r, "--ttl", cmp.Or(c.ttl, "4s"), "--grace", "1s")
			n := startNextHolder(t, r, pids)
			waiter := lockClient(t, r)
			testenv.Eventually(t, "the next holder is in the queue", func() bool { return len(inspect(t, waiter, "demo").Waiters) == 1 })
			// Wait until the waiter subscribes, which shows that it knows it is queued. Before that, a
			// Redis failure would make it exit.
			testenv.Eventually(t, "the holder and the waiter have subscribed to Redis", func() bool { return r.Listeners() == 2 })
			start := time.Now()
			c.hurt(p, r)
			var back sync.WaitGroup
			defer back.Wait()
			if c.back != nil {
				back.Go(func() {
					time.Sleep(5 * time.Second)
					c.back(r)
				})
			}
			if got := n.code(); got != 0 {
				t.Errorf("the next holder exited with %d, want 0: %s", got, &n.errOut)
			}
			if n.out.Len() > 0 {
				t.Errorf("processes %s of %v were alive when the next holder started, want none", strings.Fields(n.out.String()), pids)
			}
			t.Logf("next holder done after %v", time.Since(start))
			if c.heal != nil {
				c.heal(p, r)
			}
			if got := p.code(); got != c.want {
				t.Errorf("the first holder exited with %d, want %d", got, c.want)
			}
			for _, pid := range pids {
				if isRunning(pid) {
					t.Errorf("process %d is still running, want it stopped", pid)
				}
			}
		})
	}
}

// A waiter is first granted only part of --ttl. peer must extend that to a full lease before
// COMMAND starts, or half of the lease could pass before the first renewal.
func TestHandedOverLockStartsWithAFullLease(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	l, err := c.Acquire(t.Context(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(t.TempDir(), "out")
	peerLock(t, r, "--ttl", "2m", "demo", "--", "sh", "-c", `echo ready >"$0"; exec sleep 60`, out).start()
	testenv.Eventually(t, "peer is in the lock's queue", func() bool { return len(inspect(t, c, "demo").Waiters) == 1 })
	if err := l.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "COMMAND runs", fileEquals(t, out, "ready\n"))
	if left := inspect(t, c, "demo").ExpiresIn; left < 80*time.Second {
		t.Errorf("COMMAND began with a lease of %v, want more than two thirds of 2 minutes", left)
	}
}

// If the lock cannot be renewed, COMMAND gets TERM one grace period before the deadline, so it can
// clean up.
func TestLockSendsTERMBeforeTheLeaseExpires(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	out := filepath.Join(t.TempDir(), "out")
	p := peerLock(t, r, "--ttl", "9s", "--grace", "3s", "demo", "--", "sh", "-c",
		`trap 'echo tidy >>"$0"; exit 0' TERM; echo ready >>"$0"; while :; do sleep 0.02; done`, out).realTimeouts().start()
	testenv.Eventually(t, "COMMAND runs", fileEquals(t, out, "ready\n"))
	r.Cut()
	if got := p.code(); got != exit.LockLost {
		t.Errorf("peer lock after Redis became unreachable: exit status %d, want %d", got, exit.LockLost)
	}
	if !fileEquals(t, out, "ready\ntidy\n")() {
		t.Error("COMMAND did not get TERM in time to clean up")
	}
	if s := p.errOut.String(); !strings.Contains(s, "could not be renewed in time") || !strings.HasSuffix(s, "; COMMAND was stopped\n") {
		t.Errorf("stderr = %q, want it to say that renewal failed and COMMAND was stopped", s)
	}
}

func TestLockStopsCommandAfterAForcedRelease(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	out := filepath.Join(t.TempDir(), "out")
	p := peerLock(t, r, "--ttl", "10m", "demo", "--", "sh", "-c", `echo ready >"$0"; while :; do sleep 0.02; done`, out).start()
	testenv.Eventually(t, "COMMAND runs", fileEquals(t, out, "ready\n"))
	unlock := peerLock(t, r)
	unlock.Args = []string{"peer", "unlock", "demo", "--force"} // the flag may follow the name
	start := time.Now()
	if got := unlock.run(); got != 0 || !strings.Contains(unlock.out.String(), "took demo from here (pid "+strconv.Itoa(p.Process.Pid)+", sh)") {
		t.Errorf("unlock: exit status %d, want 0 and the evicted holder: %s%s", got, &unlock.out, &unlock.errOut)
	}
	if got := p.code(); got != exit.LockLost || !strings.Contains(p.errOut.String(), "COMMAND was stopped") {
		t.Errorf("peer lock: exit status %d, want 76 and \"COMMAND was stopped\": %s", got, &p.errOut)
	}
	if d := time.Since(start); d > 20*time.Second { // the next renewal would take minutes
		t.Errorf("the holder exited %v after the forced release, want at most 20s", d)
	}
	again := peerLock(t, r)
	again.Args = []string{"peer", "unlock", "--force", "demo"}
	if got := again.run(); got != exit.Negative {
		t.Errorf("unlock of a free lock: exit status %d, want exit.Negative: %s", got, &again.errOut)
	}
}

// Once the lock is known to be lost, COMMAND gets a quarter of a second instead of its grace
// period, because the next holder may already be running.
func TestKnownLockLossShortensTheGracePeriod(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	dir := t.TempDir()
	p := peerLock(t, r, "--ttl", "10m", "--grace", "4m", "demo", "--", "sh", "-c", stubbornScript, dir)
	p.Stdout = nil
	p.Stderr = nil
	p.start()
	pid := awaitNumber(t, dir+"/command")
	t.Cleanup(func() { _ = syscall.Kill(pid, syscall.SIGKILL) })
	if _, err := lockClient(t, r).ForceRelease(context.Background(), "demo"); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	if got := p.code(); got != exit.LockLost { // p.code times out long before the grace period ends
		t.Errorf("peer lock after losing its lock: exit status %d, want %d", got, exit.LockLost)
	}
	checkPromptness(t, "the end of COMMAND", time.Since(start), 5*time.Second)
}

// peer exits promptly even if Redis is unresponsive, both after losing the lock and after COMMAND
// exits on its own.
func TestLockExitsPromptlyIfRedisHangs(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, c := range []struct {
		script, ttl string
		code        int
		says        string
	}{
		{`echo >"$0/ready"; while :; do touch "$0/last"; sleep 0.02; done`, "3s", exit.LockLost, "COMMAND was stopped"},
		{`echo >"$0/ready"; until test -e "$0/end"; do sleep 0.02; done; touch "$0/last"; exit 3`, "10m", 3, "no answer within 600ms"},
	} {
		r := testredis.StartAny(t)
		t.Cleanup(r.Heal)
		dir := t.TempDir()
		p := peerLock(t, r, "--ttl", c.ttl, "--grace", "100ms", "demo", "--", "sh", "-c", c.script, dir).realTimeouts().start()
		testenv.Eventually(t, "COMMAND runs", fileEquals(t, dir+"/ready", "\n"))
		r.Stall()
		putFile(t, dir, "end", "")
		if got := p.code(); got != c.code || !p.stderrContains(c.says)() {
			t.Errorf("%s: exit status %d, want %d and %q: %s", c.script, got, c.code, c.says, &p.errOut)
		}
		last, err := os.Stat(dir + "/last")
		if err != nil {
			t.Fatal(err)
		}
		checkPromptness(t, c.script+": the exit after COMMAND", time.Since(last.ModTime()), 1500*time.Millisecond)
	}
}

// peer exits with its usual code even if the reader of its stderr is gone.
func TestLockKeepsItsExitStatusIfStderrIsClosed(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	out := filepath.Join(t.TempDir(), "out")
	pr, pw, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p := peerLock(t, r, "--ttl", "3s", "demo", "--", "sh", "-c", `echo ready >"$0"; while :; do sleep 0.02; done`, out)
	p.Stderr = pw
	p.realTimeouts().start()
	pw.Close()
	pr.Close()
	testenv.Eventually(t, "COMMAND runs", fileEquals(t, out, "ready\n"))
	r.Cut()
	if got := p.code(); got != exit.LockLost {
		t.Errorf("peer lock after losing its lock with stderr closed: exit status %d, want %d", got, exit.LockLost)
	}
}

func TestLockRejectsInvalidNames(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	for _, name := range []string{strings.Repeat("x", 513), "a\x01b", "a\nb"} {
		p := peerLock(t, r, name, "--", "true")
		if got := p.run(); got != exit.Usage {
			t.Errorf("%.10q: exit status %d, want 64: %s", name, got, &p.errOut)
		}
	}
	for _, name := range []string{"{brace}", "a b", "ü", "-"} {
		p := peerLock(t, r, name, "--", "true")
		if got := p.run(); got != 0 {
			t.Errorf("%q: exit status %d, want 0: %s", name, got, &p.errOut)
		}
	}
}

// When a forwarded signal kills COMMAND, peer terminates itself with the same signal. systemd
// treats death by SIGTERM as a clean exit, but exit status 143 as a failure.
func TestPeerDiesOfTheSignalThatKilledCommand(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	a := startAgent(t, "a", nil)
	for i, args := range [][]string{
		{"lock", "demo"},
		{"elect", "office"},
		{"watch", "--members"},
	} {
		d := newLineLog(t)
		p := peerWatch(t, a, r)
		p.Args = append(append([]string{"peer"}, args...), "--", "sh", "-c", `echo $$ >>"$0"; exec sleep 1000`, d.path)
		p.start()
		d.await(1)
		s := []syscall.Signal{syscall.SIGTERM, syscall.SIGHUP}[i%2]
		_ = p.Process.Signal(s)
		code := p.code()
		if ws := p.ProcessState.Sys().(syscall.WaitStatus); ws.Signal() != s {
			t.Errorf("%v: exit status %d, want peer to die from the signal %v: %s", args, code, s, &p.errOut)
		}
	}
}
