package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/testcluster"
)

// TestThreeProcessesWorkEndToEnd is an end-to-end test with real binaries, a real Redis server and the CLI.
func TestThreeProcessesWorkEndToEnd(t *testing.T) {
	t.Parallel()
	testredis.Start(t) // skips or fails if redis-server is missing
	testcluster.Processes(t, func(w *World) {
		w.StartRedis()
		nodes := []*Node{w.Start(Spec{Name: "p0", Redis: true})}
		for _, name := range []string{"p1", "p2"} {
			nodes = append(nodes, w.Start(Spec{Name: name, Redis: true, Join: []string{nodes[0].Addr()}}))
		}
		w.Logf("three processes whole after %v", w.Whole(nodes, 5*time.Second))

		out := mustRun(w, nodes[0], 0, "members", "-o", "json")
		var doc api.Members
		if err := json.Unmarshal([]byte(out), &doc); err != nil || len(doc.Members) != 3 || doc.SeenBy != "p0" {
			w.Errorf("peer members -o json: %v, %s, want 3 members seen by p0", err, out)
		}
		if out := mustRun(w, nodes[0], 0, "members"); !strings.Contains(out, "p2") || strings.Contains(out, "\x1b") {
			w.Errorf("peer members lacks p2, or has escape sequences:\n%s", out)
		}
		turns := map[string]int{}
		for range 9 {
			turns[mustRun(w, nodes[1], 0, "next", "-o", "name")]++
		}
		if len(turns) != 3 || turns["p0\n"] != 3 || turns["p1\n"] != 3 || turns["p2\n"] != 3 {
			w.Errorf("selections in nine runs of peer next = %v, want each of three members three times", turns)
		}

		start := time.Now()
		nodes[2].Kill()
		took := w.Told(start, nodes[:2], "failed", "p2", crashLimit)
		w.Logf("kill -9 was seen after %v", took)
		for range 6 {
			if got := mustRun(w, nodes[0], 0, "next", "-o", "name"); got == "p2\n" {
				w.Error("peer next selected the dead member p2")
			}
		}

		// peer lock returns the command's exit status, and serves waiters in order.
		mustRun(w, nodes[0], 3, "lock", "demo", "--", "sh", "-c", "exit 3")
		fences := contend(w, nodes[:2])
		w.Logf("fences of two contenders: %v", fences)

		start = time.Now()
		nodes[1].Stop() // sends SIGTERM and checks the exit status
		w.Logf("SIGTERM to gone: %v", time.Since(start))
		w.Told(start, nodes[:1], "left", "p1", time.Second)
		if out := mustRun(w, nodes[0], 0, "members"); !strings.Contains(out, "left") {
			w.Errorf("peer members shows no member as left:\n%s", out)
		}
		if got := mustRun(w, nodes[0], 0, "next", "-o", "name"); got != "p0\n" {
			w.Errorf("peer next on the only member = %q, want p0", got)
		}
	})
}

// mustRun runs peer and fails the test unless it exits with the given status.
func mustRun(w *World, n *Node, code int, args ...string) string {
	w.Helper()
	out, errOut, got := n.Run(args...)
	if got != code {
		w.Errorf("peer %s: exit %d, want %d\n%s%s", strings.Join(args, " "), got, code, out, errOut)
	}
	return out
}

// contend starts three processes that compete for one lock, and kills the holder. The others must
// get the lock in order, long before it would expire. It returns the fencing tokens in that order.
func contend(w *World, nodes []*Node) []uint64 {
	w.Helper()
	const ttl = 30 * time.Second // long enough for a busy machine to renew
	type contender struct {
		cmd *exec.Cmd
		log string // the file with the command's start time, fence and end time
	}
	dir := testenv.ShortDir(w.TB)
	begin := func(n *Node, name, script string) *contender {
		c := &contender{log: filepath.Join(dir, name)}
		script = `exec >"$0"; echo $(date +%s%N) $PEER_LOCK_FENCE; ` + script + "; date +%s%N"
		c.cmd = n.Command("lock", "--ttl", ttl.String(), "contended", "--", "sh", "-c", script, c.log)
		if err := c.cmd.Start(); err != nil {
			w.Fatal(err)
		}
		return c
	}
	waiters := func(n int) {
		w.Helper()
		w.Eventually(5*time.Second, fmt.Sprintf("held, %d waiting", n), func() error {
			doc, err := nodes[0].Client().Locks(w.Context())
			if err != nil {
				return err
			}
			for _, l := range doc.Locks {
				if l.Name == "contended" && l.Holder != nil && len(l.Waiters) == n {
					return nil
				}
			}
			return fmt.Errorf("%+v", doc.Locks)
		})
	}
	times := func(c *contender) (from, to int64, fence uint64, err error) {
		text, _ := os.ReadFile(c.log)
		if n, _ := fmt.Sscan(string(text), &from, &fence, &to); n < 2 {
			err = fmt.Errorf("the %s contender wrote %q, want a start time and a fence", filepath.Base(c.log), text)
		}
		return from, to, fence, err
	}
	first := begin(nodes[0], "first", "sleep 60")
	// A lock is listed as held before its command starts.
	w.Eventually(5*time.Second, "the holder's command has started", func() error {
		_, _, _, err := times(first)
		return err
	})
	second := begin(nodes[1], "second", "sleep 0.2")
	waiters(1)
	third := begin(nodes[0], "third", "true")
	waiters(2)

	killed := time.Now()
	first.cmd.Process.Kill()
	first.cmd.Wait()
	for _, c := range []*contender{second, third} {
		if err := c.cmd.Wait(); err != nil {
			w.Errorf("a contender failed: %v", err)
		}
	}
	var fences []uint64
	var begun, ended []time.Time
	for _, c := range []*contender{first, second, third} {
		from, to, fence, err := times(c)
		if err != nil {
			w.Fatal(err)
		}
		fences = append(fences, fence)
		begun = append(begun, time.Unix(0, from))
		ended = append(ended, time.Unix(0, to))
	}
	if fences[0] >= fences[1] || fences[1] >= fences[2] {
		w.Errorf("fences %v, want them rising", fences)
	}
	took := begun[1].Sub(killed)
	w.Logf("the next one had the lock %v after its holder was killed, ttl %v", took, ttl)
	if took > ttl/3 {
		w.Errorf("the handover took %v, want at most a third of the TTL of %v", took, ttl)
	}
	if begun[2].Before(ended[1]) {
		w.Errorf("the third contender had the lock %v before the second was done", ended[1].Sub(begun[2]))
	}
	return fences
}

// An agent that is stopped for three seconds is not declared failed, and reports the stall when it
// resumes.
func TestPausedAgentReportsThePauseAndIsNotDeclaredFailed(t *testing.T) {
	t.Parallel()
	testcluster.Processes(t, func(w *World) {
		nodes := w.StartMany(4)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(time.Second)
		start := time.Now()
		nodes[1].Pause()
		w.Sleep(3 * time.Second)
		nodes[1].Resume()
		w.Logf("stopped for 3 s, whole %v after it went on", w.Whole(nodes, returnLimit))
		w.Sleep(2 * time.Second)
		for _, s := range w.Events(start, func(s testcluster.Seen) bool { return s.Event.Type == "failed" }) {
			w.Errorf("a member was declared failed, want none: %v", s)
		}
		w.Unharmed(start, nodes[1])
		checkStallReported(w, nodes[1], start)
	})
}

// checkStallReported checks that n reports its own stall since start, in an event, a warning and its
// statistics.
func checkStallReported(w *World, n *testcluster.Node, start time.Time) {
	w.Helper()
	told := w.Events(start, func(s testcluster.Seen) bool { return s.Event.Type == "stalled" })
	if len(told) != 1 || told[0].By != n.Name || !told[0].About(n.Name) {
		w.Errorf("stall events after pausing %s = %v, want one, from that member about itself", n.Name, told)
	}
	s := w.Status(n)
	if c := s.Cluster; c.Stalls != 1 || c.StalledMS < 2000 {
		w.Errorf("%s counts %d stalls of %d ms in all, want 1 stall of at least 2000 ms", n.Name, c.Stalls, c.StalledMS)
	}
	if !slices.ContainsFunc(s.Warnings, func(x api.Warning) bool { return x.Code == "stalled" }) {
		w.Errorf("%s does not warn that it was stopped: %v", n.Name, s.Warnings)
	}
}

// An agent that cannot write its log still joins, and counts the dropped lines.
func TestAgentWithUnwritableLogStillJoins(t *testing.T) {
	t.Parallel()
	testcluster.Processes(t, func(w *World) {
		full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
		if err != nil {
			w.Skip("this system has no /dev/full:", err)
		}
		defer full.Close()
		other := w.Start(Spec{Name: "other"})
		addr := "127.0.0.1:" + testenv.FreePort()
		c := exec.Command(testenv.Binary(t), "agent", "--name", "deaf", "--bind", "127.0.0.1:"+testenv.FreePort(),
			"--http", addr, "--socket", "none", "--data-dir", w.TempDir(), "--gossip-insecure", "--join", other.Addr())
		c.Stdout = full
		c.Stderr = full
		start := time.Now()
		if err := c.Start(); err != nil {
			w.Fatal(err)
		}
		defer func() { _ = c.Process.Kill(); _ = c.Wait() }()
		w.Told(start, []*Node{other}, "joined", "deaf", 10*time.Second)
		w.Eventually(10*time.Second, "lost lines are counted", func() error {
			resp, err := http.Get("http://" + addr + "/metrics")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			if err == nil && !regexp.MustCompile(`\npeer_log_lines_dropped_total [1-9]`).Match(text) {
				err = errors.New("none is")
			}
			return err
		})
	})
}
