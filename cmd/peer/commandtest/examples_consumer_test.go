//go:build linux

package commandtest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

const consumerScript = "../examples/sharded-consumer/consumer.py"

// A consumerDB is the SQLite database of the sharded consumer example.
type consumerDB struct {
	*testing.T
	python, path string
	sent         int
}

func (m *consumerDB) send(n int) {
	m.Helper()
	var lines strings.Builder
	for range n {
		m.sent++
		fmt.Fprintf(&lines, "user%d text\n", m.sent)
	}
	cmd := exec.Command(m.python, consumerScript, m.path, "send")
	cmd.Stdin = strings.NewReader(lines.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		m.Fatalf("the example's send command failed: %v: %s", err, out)
	}
}

// query returns the first row of a statement's result, or the error message. If the database is
// locked, query waits up to the given number of seconds.
func (m *consumerDB) query(seconds int, statement string) string {
	const script = `import sqlite3, sys
print(*sqlite3.connect(sys.argv[1], timeout=int(sys.argv[2])).execute(sys.argv[3]).fetchone() or ["ok"])`
	out, _ := exec.Command(m.python, "-c", script, m.path, fmt.Sprint(seconds), statement).CombinedOutput()
	return strings.TrimSpace(string(out))
}

func (m *consumerDB) awaitAllProcessed() {
	m.Helper()
	testenv.Eventually(m, "all messages are processed", func() bool {
		return m.query(20, "SELECT count(DISTINCT message) FROM results") == fmt.Sprint(m.sent)
	})
}

// worker prepares a worker for shard 0 that runs without peer. Its fencing token is lower than any
// real token.
func (m *consumerDB) worker() *process {
	p := peerLock(m, nil)
	p.Path = m.python
	p.Args = []string{m.python, consumerScript, m.path, "consume"}
	p.Env = append(p.Env, "PEER_SHARD=0", "PEER_SHARDS=4", "PEER_LOCK_FENCE=1")
	return p
}

// freeze suspends a worker at a moment when it holds no SQLite lock.
func (m *consumerDB) freeze(p *process) {
	testenv.Eventually(m, "the worker is frozen outside a transaction", func() bool {
		_ = p.Process.Signal(syscall.SIGSTOP)
		if m.query(0, "BEGIN EXCLUSIVE") == "ok" && stateOf(p.Process.Pid) == "T" {
			return true
		}
		_ = p.Process.Signal(syscall.SIGCONT)
		return false
	})
}

func TestExampleShardedConsumerProcessesEachMessageOnce(t *testing.T) {
	e := newElectionCluster(t, "a", "b")
	// Find the real interpreter: python3 may be a version manager's shim, which takes longer to
	// start than a query takes to run.
	python, err := exec.Command(requireTool(t, "python3"), "-c", "import sys; print(sys.executable, end='')").Output()
	if err != nil {
		t.Fatal(err)
	}
	m := &consumerDB{T: t, python: string(python), path: filepath.Join(t.TempDir(), "mail.db")}
	start := func(host string) *process {
		return e.startCandidateWith(host, []string{"--shards=4", "--prefix-output"}, m.python, consumerScript, m.path, "consume")
	}
	resumed := func(p *process, shards int) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprint(shards, " workers have started"), func() bool { return strings.Count(p.out.String(), "resuming") >= shards })
	}

	m.send(20)
	stale := m.worker().start()
	testenv.Eventually(t, "the first owner works", func() bool { return m.query(20, "SELECT count(*) > 0 FROM results") == "1" })
	m.freeze(stale)
	a := start("a")
	resumed(a, 4)
	b := start("b")
	m.send(40)
	resumed(b, 2)
	m.awaitAllProcessed()

	_ = stale.Process.Signal(syscall.SIGCONT)
	if code := stale.code(); code != exit.LockLost || !stale.stderrContains("is stale")() {
		t.Errorf("the stale writer exited with %d, want 76 and \"is stale\": %s", code, &stale.errOut)
	}
	if late := m.worker(); late.run() != exit.LockLost || late.out.Len() > 0 {
		t.Errorf("a worker with a stale fence has started: %s%s", &late.out, &late.errOut)
	}

	// A deploy restarts the hosts one at a time.
	redeploy := func(old *process, host string) *process {
		_ = old.Process.Signal(syscall.SIGTERM)
		m.send(40)
		old.code()
		next := start(host)
		m.send(40)
		resumed(next, 2)
		return next
	}
	a = redeploy(a, "a")
	redeploy(b, "b")

	m.send(100)
	_ = a.Process.Kill()
	m.send(40)
	m.awaitAllProcessed()

	got := m.query(20, "SELECT count(*), count(DISTINCT message), min(result) FROM results")
	if want := fmt.Sprint(m.sent, m.sent, " TEXT"); got != want {
		t.Errorf("row count, distinct messages and result text = %s, want %s", got, want)
	}
	const disorder = `SELECT count(*) FROM results x JOIN results y
		ON x.shard = y.shard AND x.rowid < y.rowid AND (x.fence > y.fence OR x.message > y.message)`
	if got := m.query(20, disorder); got != "0" {
		t.Errorf("%s pairs of results have a falling fence or are out of order", got)
	}
}
