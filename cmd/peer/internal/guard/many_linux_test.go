package guard_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// Guards started concurrently by one process do not inherit each other's descriptors, and killing
// one guard does not affect the others.
func TestConcurrentGuardsAreIndependent(t *testing.T) {
	first, err := run(t, "exec sleep 60", nil)
	if err != nil {
		t.Fatal(err)
	}
	others := make([]*guard.Guard, 8)
	var wg sync.WaitGroup
	for i := range others {
		wg.Go(func() {
			var err error
			if others[i], err = run(t, "exec sleep 60", nil); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	for _, g := range others {
		fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", g.PID()))
		for _, fd := range fds {
			// Guards use descriptors from 100 up. Ignore those that this process has open, which it may
			// have inherited.
			if _, err := os.Lstat("/proc/self/fd/" + fd.Name()); err != nil && len(fd.Name()) > 2 {
				t.Errorf("a command has inherited descriptor %s", fd.Name())
			}
		}
	}

	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", first.PID()))
	var parent int
	if err == nil {
		_, err = fmt.Sscan(strings.Fields(string(stat))[3], &parent)
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = syscall.Kill(parent, syscall.SIGKILL)
	if _, err := first.Result(); err == nil {
		t.Error("the death of the guard is not reported")
	}
	for _, g := range others {
		g.Stop(time.Now().Add(time.Minute))
		if r := result(t, g); r.Signal != syscall.SIGTERM || !r.Stopped {
			t.Errorf("another command ended with %+v, want it stopped by SIGTERM", r)
		}
	}
}

// With hundreds of shards, the host's other processes are mostly other guards, so reading them all
// would make a stop quadratic.
func TestStopDoesNotReadUnrelatedProcesses(t *testing.T) {
	slow.Test(t)
	const bystanders = 200
	dir := t.TempDir()
	start := func(script string) *guard.Guard {
		g, err := run(t, script, func(c *guard.Config) {
			c.Env = append(c.Env, "D="+dir)
			c.All = true
			c.Grace = time.Minute
		})
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	other := start(fmt.Sprintf(`for i in $(seq %d); do sleep 60 & done; echo >$D/others; wait`, bystanders))
	await(t, dir+"/others", "\n")
	g := start(`setsid sh -c 'echo $$ >$D/far; exec sleep 60' & trap '' TERM; echo >$D/ready; exec sleep 60`)
	await(t, dir+"/ready", "\n")
	far := pidIn(t, dir+"/far")
	reads := func() int { return readCalls(t, parentOf(t, g.PID())) }
	before := reads()
	g.Stop(time.Now().Add(time.Minute))
	testenv.Eventually(t, "the process in another session has got TERM", func() bool { return !alive(far) })
	if got := reads() - before; got >= bystanders {
		t.Errorf("the stop took %d reads, want fewer than the %d unrelated processes", got, bystanders)
	}
	if !alive(other.PID()) {
		t.Error("another guard's command was stopped")
	}
}

// readCalls returns the number of read calls by a process and by the children that it has reaped.
func readCalls(t *testing.T, pid int) (n int) {
	t.Helper()
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	_, rest, _ := strings.Cut(string(text), "syscr:")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		t.Fatalf("cannot count the guard's reads: %v", err)
	}
	return n
}

// On a host with thousands of processes, reading them all takes longer than the time between KILL and
// the end of the lease.
func TestKillAtTheDeadlineDoesNotReadUnrelatedProcesses(t *testing.T) {
	slow.Test(t)
	const bystanders = 400
	const oneScan = 2 * bystanders // a file takes two reads
	_, dir := startWithoutTimeouts(t, fmt.Sprintf(`for i in $(seq %d); do sleep 60 & done; echo >$D/others; wait`, bystanders), true)
	await(t, dir+"/others", "\n")
	conn, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for name, planned := range map[string]bool{"the command runs": false, "a planned stop waits for the child": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			g, err := run(t, `setsid sh -c 'trap "" TERM; echo $$ >$D/far; exec sleep 60' & wait`, func(c *guard.Config) {
				c.Env = append(c.Env, "D="+dir)
				c.Conn, _ = conn.SyscallConn() // keeps the guard alive until Dismiss
			})
			if err != nil {
				t.Fatal(err)
			}
			far := pidIn(t, dir+"/far")
			guardPID := parentOf(t, g.PID())
			if planned {
				g.StopAsPlanned(guard.PlannedStop{Timeout: time.Hour})
				mustReturn(t, "the wait for the main process", func() { <-g.Exited() })
			}
			before := readCalls(t, guardPID)
			g.Extend(deadlines(0, time.Second))
			if r := result(t, g); !r.Killed || alive(far) {
				t.Errorf("Result = %+v, want the process in another session killed", r)
			}
			if got := readCalls(t, guardPID) - before; got >= oneScan {
				t.Errorf("the stop took %d reads, want fewer than the %d of one scan", got, oneScan)
			}
			mustReturn(t, "Dismiss", g.Dismiss)
		})
	}
}

// TERM ends the parents while the guard is looking for their children, which move to the guard.
func TestStopReachesChildrenWhoseParentsAreExiting(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	g, err := run(t, `for i in $(seq 30); do (setsid sh -c 'echo >>$D/ready; exec sleep 600' & wait) & done; wait`, func(c *guard.Config) {
		c.Env = append(c.Env, "D="+dir)
		c.Grace = 15 * time.Second
	})
	if err != nil {
		t.Fatal(err)
	}
	await(t, dir+"/ready", strings.Repeat("\n", 30))
	g.Stop(time.Now().Add(time.Minute))
	if r := result(t, g); r.Killed {
		t.Errorf("Result = %+v, want every process ended by TERM", r)
	}
}
