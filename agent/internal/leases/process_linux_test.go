package leases

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A process takes three locks and releases one. Its exit is reported for the other two.
func TestLocksOfOneProcessShareOneExitWatcher(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "600")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	var w processWatcher
	var stops [3]func()
	reported := make(chan int, len(stops))
	for i := range stops {
		stops[i] = w.onExit(child.Process.Pid, func() { reported <- i })
	}
	stops[0]()
	p := w.byPID[child.Process.Pid]
	if p == nil || p.watchers != 2 {
		t.Fatalf("process watch = %+v, want a single watch shared by two locks", p)
	}
	_ = child.Process.Kill()
	_ = child.Wait()
	if _, err := w.watch(child.Process.Pid); err == nil {
		t.Error("the watch on an exited process was reused")
	}
	for range 2 {
		select {
		case i := <-reported:
			if i == 0 {
				t.Fatal("the process exit was reported for a lock that was already released")
			}
			stops[i]()
		case <-time.After(time.Minute):
			t.Fatal("the process exit was not reported for a held lock")
		}
	}
	if _, err := p.file.Stat(); err == nil || len(w.byPID) != 0 {
		t.Error("the process is still watched after its last lock ended")
	}
}

// If peer lock is killed, its guard keeps the connection, and so the lock, until the job has stopped.
func TestStreamedLockDoesNotWatchForClientProcessExit(t *testing.T) {
	withFixture(t, func(t *testing.T, w *fixture) {
		q := mustQuery(t, 3000, 0)
		q.hostPID = os.Getpid()
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		err := w.table.hold(ctx, "job", q, func(api.HoldEvent) error {
			if got := len(w.table.processes.byPID); got != 0 {
				t.Errorf("hold() watches %d processes for exit, want none", got)
			}
			leave()
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestSuccessiveLocksReuseTheProcessExitWatcher(t *testing.T) {
	w := processWatcher{linger: time.Hour}
	var watches [2]*watchedProcess
	for i := range watches {
		stop := w.onExit(os.Getpid(), func() {})
		stop()
		watches[i] = w.byPID[os.Getpid()]
	}
	if watches[0] == nil || watches[0] != watches[1] {
		t.Fatalf("process watches used by two successive locks = %v, want the same watch for both", watches)
	}
	w.stopLingering()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if _, err := watches[0].file.Stat(); err != nil {
			return
		}
	}
	t.Error("the pidfd is open after stopLingering, want it closed")
}

// Without a pidfd, one poll serves all locks of a process. It reports an exit even before the parent has
// reaped the process, and leaves a living process alone.
func TestExitIsNoticedByPollingWithoutAPidfd(t *testing.T) {
	var w processWatcher
	reported := make(chan int, 4)
	var children []*exec.Cmd
	for range 2 {
		child := exec.CommandContext(t.Context(), "sleep", "600")
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = child.Wait() })
		children = append(children, child)
		pid := child.Process.Pid
		polled := w.add(pid, -1)
		defer w.unwatch(pid, polled)
		for range 2 {
			defer w.onExit(pid, func() { reported <- pid })()
		}
		if w.byPID[pid] != polled || polled.watchers != 3 {
			t.Fatalf("watch = %+v, want both locks to share the poll", w.byPID[pid])
		}
	}
	_ = children[0].Process.Kill()
	for range 2 {
		select {
		case pid := <-reported:
			if pid != children[0].Process.Pid {
				t.Fatal("the exit of a living process was reported")
			}
		case <-time.After(time.Minute):
			t.Fatal("the exit was not reported for each lock")
		}
	}
	if w.byPID[children[1].Process.Pid].hasExited() {
		t.Error("the living process counts as exited")
	}
}
