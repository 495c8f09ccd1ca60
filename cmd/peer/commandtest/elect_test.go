//go:build linux

package commandtest

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
)

// A lineLog is a file to which COMMANDs append lines, typically one when they start.
type lineLog struct {
	t    testing.TB
	path string
}

func newLineLog(t testing.TB) lineLog { return lineLog{t, filepath.Join(t.TempDir(), "lines")} }

func (d lineLog) lines() []string {
	b, _ := os.ReadFile(d.path)
	return strings.Fields(string(b))
}

// await waits for the n-th line and returns it as a number.
func (d lineLog) await(n int) int {
	d.t.Helper()
	return int(d.awaitFence(n))
}

// awaitFence is like await for a fencing token, which does not fit into a 32-bit int.
func (d lineLog) awaitFence(n int) uint64 {
	d.t.Helper()
	testenv.Eventually(d.t, "line "+strconv.Itoa(n), func() bool { return len(d.lines()) >= n })
	v, err := strconv.ParseUint(d.lines()[n-1], 10, 64)
	if err != nil {
		d.t.Fatal(err)
	}
	return v
}

func TestElectRunsCandidatesOneAtATime(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	pids := newLineLog(t)
	fences := newLineLog(t)
	var all []*process
	for i := range 3 {
		all = append(all, peerElect(t, r, "--ttl", "1m", "--grace", "100ms", "chief", "--", "sh", "-c",
			`trap 'exit 9' TERM; echo $PEER_LOCK_FENCE >>"$1"; echo $$ >>"$0"; while :; do sleep 0.02; done`, pids.path, fences.path).start())
		testenv.Eventually(t, "the candidate campaigns", func() bool {
			info := inspect(t, c, "chief")
			return info.Holder != nil && len(info.Waiters) == i
		})
	}
	first := pids.await(1)
	_ = all[0].Process.Kill()
	second := pids.await(2)
	if isRunning(first) {
		t.Error("the first COMMAND runs while the second does")
	}
	if got := all[0].code(); got != 137 {
		t.Errorf("the killed peer process exited with %d, want 137", got)
	}
	_ = all[1].Process.Signal(syscall.SIGTERM)
	if got := all[1].code(); got != 9 {
		t.Errorf("the second peer process exited with %d, want COMMAND's 9: %s", got, &all[1].errOut)
	}
	third := pids.await(3)
	if isRunning(second) {
		t.Error("the second COMMAND runs while the third does")
	}
	_ = syscall.Kill(third, syscall.SIGKILL)
	if got := all[2].code(); got != 137 {
		t.Errorf("the third candidate exited with %d, want its COMMAND's status", got)
	}
	if len(pids.lines()) != 3 || fences.awaitFence(1) >= fences.awaitFence(2) || fences.awaitFence(2) >= fences.awaitFence(3) {
		t.Errorf("COMMANDs %v, fences %v, want three runs with increasing fences", pids.lines(), fences.lines())
	}
	if s := all[2].errOut.String(); !strings.Contains(s, "peer elect: elected chief, fence "+fences.lines()[2]+": sh runs here\n") {
		t.Errorf("stderr = %q, want the election message with the third fence", s)
	}
}

// A daemon started by the leader's COMMAND is stopped, so that it cannot run alongside the next
// leader.
func TestElectStopsDaemons(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	for name, daemon := range map[string]string{
		"heeds TERM": `exec sleep 1000`, "ignores it": `trap "" TERM; while :; do sleep 0.05; done`,
	} {
		pids := newLineLog(t)
		p := peerLock(t, r)
		p.Args = []string{"peer", "elect", "--grace", "200ms", "office", "--", "sh", "-c", `setsid sh -c 'echo $$ >"$0"; '"$1" "$0" >/dev/null 2>&1 & while ! test -s "$0"; do sleep 0.01; done`, pids.path, daemon}
		if got := p.run(); got != 0 {
			t.Errorf("%s: exit status %d, want 0: %s", name, got, &p.errOut)
		}
		if pid := pids.await(1); isRunning(pid) {
			t.Errorf("%s: the daemon is still running, want it stopped", name)
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// COMMAND exits with 4, then with 0 at once, and then with 0 after a second, as a queue worker does after a deploy.
func TestElectCampaignsAgainAfterAnyExit(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	d := newLineLog(t)
	const script = `echo $PEER_LOCK_FENCE >>"$0"; case $(($(wc -l <"$0"))) in 1) exit 4 ;; 2) ;; 3) sleep 1.1 ;; *) exec sleep 600 ;; esac`
	p := peerElect(t, r, "--restart", "chief", "--", "sh", "-c", script, d.path).start()
	if d.awaitFence(3) >= d.awaitFence(4) {
		t.Errorf("recorded fences = %v, want a new one for each run", d.lines())
	}
	_ = p.Process.Signal(syscall.SIGTERM)
	p.code()
	if strings.Count(p.errOut.String(), "ended with 4; retrying in") != 1 || strings.Count(p.errOut.String(), "ended with 0; retrying in") != 2 {
		t.Errorf("stderr = %s, want a retry message for each of the three exits", &p.errOut)
	}
}

// While a failed candidate backs off, another one is elected.
func TestStandbyIsElectedWhileAFailedCandidateBacksOff(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	c := lockClient(t, r)
	bad := newLineLog(t)
	gate := filepath.Join(t.TempDir(), "gate")
	p := peerElect(t, r, "--restart", "chief", "--", "sh", "-c", `echo 1 >>"$0"; until test -e "$1"; do sleep 0.02; done; exit 4`, bad.path, gate).start()
	bad.await(1)
	good := newLineLog(t)
	peerElect(t, r, "chief", "--", "sh", "-c", `echo 1 >>"$0"; exec sleep 60`, good.path).start()
	testenv.Eventually(t, "the other candidate is in the queue", func() bool { return len(inspect(t, c, "chief").Waiters) == 1 })
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	good.await(1)
	testenv.Eventually(t, "the first candidate is in the queue again", func() bool { return len(inspect(t, c, "chief").Waiters) == 1 })
	if n := len(bad.lines()); n != 1 {
		t.Errorf("the failing candidate ran %d times before the other was elected, want 1", n)
	}
	_ = p.Process.Signal(syscall.SIGTERM)
	if got := p.code(); got != 143 {
		t.Errorf("peer exited with %d, want 143: %s", got, &p.errOut)
	}
}

func TestElectSurvivesARedisOutage(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	d := newLineLog(t)
	p := peerElect(t, r, "--restart", "--ttl", "2s", "--grace", "100ms", "chief", "--", "sh", "-c", `echo $$ >>"$0"; exec sleep 60`, d.path).realTimeouts().start()
	const outages = 3
	for i := range outages {
		pid := d.await(1 + i)
		r.Cut()
		testenv.Eventually(t, "COMMAND is stopped", func() bool { return !isRunning(pid) })
		time.Sleep(time.Second) // Redis is still unreachable when the candidate retries
		r.Heal()
	}
	d.await(1 + outages)
	_ = p.Process.Signal(syscall.SIGTERM) // COMMAND does not trap it
	if got := p.code(); got != 143 {
		t.Errorf("peer exited with %d, want 143: %s", got, &p.errOut)
	}
	if n := len(d.lines()); n != 1+outages {
		t.Errorf("COMMAND ran %d times, want %d", n, 1+outages)
	}
	// Redis outages do not increase the candidate's backoff.
	for _, m := range regexp.MustCompile(`retrying in (\S+)`).FindAllStringSubmatch(p.errOut.String(), -1) {
		if pause, err := time.ParseDuration(m[1]); err != nil || pause > time.Second {
			t.Errorf("the retry delay is %s, want at most 1s", m[1])
		}
	}

	p = peerElect(t, r, "--ttl", "2s", "--grace", "100ms", "chief", "--", "sh", "-c", `echo $$ >>"$0"; exec sleep 60`, d.path).realTimeouts().start()
	d.await(2 + outages)
	r.Cut()
	if got := p.code(); got != exit.LockLost {
		t.Errorf("without --restart peer exited with %d, want 76: %s", got, &p.errOut)
	}
}

// With --restart, peer retries when Redis rejects the password. During a password rotation, a
// host's configuration may briefly disagree with Redis.
func TestElectRetriesARejectedPassword(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t, "--requirepass", "new")
	file := filepath.Join(t.TempDir(), "peer.yaml")
	write := func(password string) {
		if err := os.WriteFile(file, []byte("redis: {url: \"redis://:"+password+"@"+r.Addr()+"\"}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old")
	p := peerElect(t, r, "--restart", "chief", "--", "true")
	p.Env = append(p.Env, "PEER_CONFIG="+file, "PEER_REDIS_URL=", "PEER_HTTP_ADDR=")
	said, err := os.Create(filepath.Join(t.TempDir(), "said"))
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	p.Stderr = said
	p.start()
	text := func() string { b, _ := os.ReadFile(said.Name()); return string(b) }
	testenv.Eventually(t, "peer reports the refusal", func() bool { return strings.Contains(text(), "retrying in") })
	write("new")
	testenv.Eventually(t, "peer is elected", func() bool { return strings.Contains(text(), "elected chief") })
}

// A leader that is cut off from Redis loses the leadership, and another candidate is elected. By then
// the first COMMAND and all its descendants are dead, although they ignore TERM.
func TestElectKillsPartitionedLeaderBeforeItsSuccessorStarts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	way := newTCPProxy(t, r.Addr())
	dir := t.TempDir()
	p := peerElect(t, r, "--ttl", "12s", "--grace", "1s", "chief", "--", "sh", "-c", stubbornScript, dir)
	p.Env = append(p.Env, "PEER_REDIS_URL=redis://"+way.addr)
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
	script := `for p; do case $(cut -d' ' -f3 /proc/$p/stat 2>/dev/null) in ''|Z|X) ;; *) echo $p;; esac; done; exit 4`
	args := []string{"chief", "--", "sh", "-c", script, "sh"}
	for _, pid := range pids {
		args = append(args, strconv.Itoa(pid))
	}
	q := peerElect(t, r, args...).start()
	c := lockClient(t, r)
	testenv.Eventually(t, "the other candidate is in the queue", func() bool { return len(inspect(t, c, "chief").Waiters) == 1 })
	way.cut()
	if got := q.code(); got != 4 {
		t.Errorf("the other peer process exited with %d, want 4: %s", got, &q.errOut)
	}
	if q.out.Len() > 0 {
		t.Errorf("processes %s of %v were alive when the next holder started, want none", strings.Fields(q.out.String()), pids)
	}
	if got := p.code(); got != exit.LockLost {
		t.Errorf("the first peer process exited with %d, want %d", got, exit.LockLost)
	}
}

func TestElectExitsOnASignal(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	d := newLineLog(t)
	// After a signal to a running COMMAND, peer exits with COMMAND's status instead of restarting it.
	p := peerElect(t, r, "--restart", "chief", "--", "sh", "-c", `trap 'exit 5' INT; echo $$ >>"$0"; while :; do sleep 0.02; done`, d.path).start()
	d.await(1)
	_ = p.Process.Signal(syscall.SIGINT)
	if got := p.code(); got != 5 {
		t.Errorf("signal while COMMAND runs: exit status %d, want 5: %s", got, &p.errOut)
	}
	// A signal during the backoff also makes peer exit.
	p = peerElect(t, r, "--restart", "chief", "--", "sh", "-c", `echo $$ >>"$0"; exit 5`, d.path).start()
	command := d.await(4) // the third backoff lasts at least two seconds
	testenv.Eventually(t, "COMMAND has ended", func() bool { return !isRunning(command) })
	start := time.Now()
	_ = p.Process.Signal(syscall.SIGTERM)
	if got := p.code(); got != 143 && got != 5 { // 5 if the signal arrived before peer saw COMMAND exit
		t.Errorf("signal during backoff: exit status %d, want 143 or 5: %s", got, &p.errOut)
	}
	if took := time.Since(start); took > 10*time.Second {
		t.Errorf("signal during backoff: exiting took %v, want at most 10s", took)
	}
	if n := len(d.lines()); n != 4 {
		t.Errorf("COMMAND ran %d times, want 4", n)
	}
}

func TestElectRejectsBadArgumentsAndUnrunnableCommands(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	for _, c := range []struct {
		args []string
		want int
		says string
	}{
		{[]string{"chief", "--", "no-such-command"}, exit.NotFound, "elect: COMMAND no-such-command was not found"},
		{[]string{"--restart", "chief", "--", "/etc/passwd"}, exit.NotRunnable, "elect: COMMAND"},
		{[]string{"chief", "true"}, exit.Usage, "usage: peer elect"},
		{[]string{"--", "true"}, exit.Usage, "NAME"},
		{[]string{"--wait", "3s", "chief", "--", "true"}, exit.Usage, "unknown flag --wait"},
		{[]string{"a\x01", "--", "true"}, exit.Usage, "control characters"},
	} {
		p := peerElect(t, r, c.args...)
		if got := p.run(); got != c.want || !strings.Contains(p.errOut.String(), c.says) {
			t.Errorf("%q: exit status %d, stderr: %s; want %d and a message with %q", c.args, got, &p.errOut, c.want, c.says)
		}
	}
}

// Redis first rejects a candidate's commands. The candidate is later elected through the agent, and
// then killed. Its COMMAND must exit before another process acquires the lock.
func TestLeadersDoNotOverlapAfterRedisRejectedACandidate(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	c := lockClient(t, r)
	rights := func(change string) {
		t.Helper()
		conn, err := net.Dial("tcp", r.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		answer := make([]byte, 5)
		if _, err := io.WriteString(conn, "ACL SETUSER default "+change+"\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, answer); string(answer) != "+OK\r\n" {
			t.Fatalf("Redis replied %q, %v, want +OK", answer, err)
		}
	}
	first, err := c.Acquire(t.Context(), "chief", lockclient.WithTTL(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	d := newLineLog(t)
	p := peerElect(t, nil, "--restart", "--grace", "4s", "chief", "--", "sh", "-c",
		`trap 'sleep 1; echo 2 >>"$0"; exit' TERM; echo 1 >>"$0"; while :; do sleep 0.02; done`, d.path).viaAgent(startLockAgent(t, r))
	says, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer says.Close()
	p.Stderr = says
	p.start()
	waits := func() bool { return len(inspect(t, c, "chief").Waiters) == 1 }
	testenv.Eventually(t, "it waits", waits)
	rights("-eval -evalsha")
	testenv.Eventually(t, "peer reports the refusal", func() bool { fi, err := says.Stat(); return err == nil && fi.Size() > 0 })
	rights("+@all")
	testenv.Eventually(t, "it waits again", waits)
	if err := first.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	d.await(1)
	_ = p.Process.Kill()
	if _, err := c.Acquire(t.Context(), "chief"); err != nil {
		t.Fatal(err)
	}
	if n := len(d.lines()); n != 2 {
		t.Error("another candidate leads while the old COMMAND is still stopping")
	}
}

// Supervisors such as systemd give up after a few failures. If the agent or Redis is unavailable at
// startup, `peer elect` and `peer watch` therefore wait instead of exiting.
func TestElectAndWatchWaitForRedisAndAgent(t *testing.T) {
	t.Parallel()
	r := testredis.StartAny(t)
	r.Cut()
	addr := freeAddr()
	d := newLineLog(t)
	write := []string{"--", "sh", "-c", `echo "$1" >>"$0"`, d.path}
	elect := peerElect(t, r, append(append([]string{"office"}, write...), "elect")...).start()
	for _, what := range []string{"--members", "--event=deploy"} {
		p := peerLock(t, r)
		p.Args = append(append([]string{"peer", "watch", "--lock", "x", what}, write...), what)
		p.Env = append(p.Env, "PEER_HTTP_ADDR="+addr)
		said, err := os.Create(emptyFile(t))
		if err != nil {
			t.Fatal(err)
		}
		defer said.Close()
		p.Stderr = said
		p.start()
		testenv.Eventually(t, "peer reports that it is waiting", func() bool { b, _ := os.ReadFile(said.Name()); return strings.Contains(string(b), "until it answers") })
	}
	testenv.Eventually(t, "elect has tried", elect.stderrContains("retrying in"))
	r.Heal()
	a := startAgent(t, "a", func(c *agent.Config) { c.HTTP.Addr = addr })
	sendEvent(t, a, "deploy", "v1") // sent before `peer watch` reconnects
	if code := elect.code(); code != 0 {
		t.Errorf("elect: exit status %d, want 0: %s", code, &elect.errOut)
	}
	testenv.Eventually(t, "all have run", func() bool { return len(d.lines()) == 3 })
}
