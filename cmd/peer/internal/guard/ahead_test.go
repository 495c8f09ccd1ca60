//go:build linux

package guard_test

import (
	"encoding/json"
	"errors"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
)

// Start uses the prepared guard even if it is suspended, and replaces it if it is dead. A later
// Close does not affect the running command.
func TestStartUsesOrReplacesThePreparedGuard(t *testing.T) {
	t.Parallel()
	for sig, same := range map[syscall.Signal]bool{syscall.SIGSTOP: true, syscall.SIGKILL: false} {
		ahead := new(guard.Ahead)
		cfg := config(t, "exec sleep 60")
		ahead.Prepare(cfg)
		waiting := guardOf(t)
		_ = syscall.Kill(waiting, sig)
		var g *guard.Guard
		var err error
		mustReturn(t, "Start", func() { g, err = ahead.Start(cfg) })
		if err != nil {
			t.Fatalf("%v: Start failed: %v", sig, err)
		}
		if got := parentOf(t, g.PID()); (got == waiting) != same {
			t.Errorf("%v: the guard is %d and the prepared guard was %d, want same = %v", sig, got, waiting, same)
		}
		mustReturn(t, "Close", ahead.Close)
		g.Signal(syscall.SIGTERM)
		if r := result(t, g); r.Signal != syscall.SIGTERM {
			t.Errorf("%v: Result = %+v, want SIGTERM", sig, r)
		}
	}
}

// Guards must not leak descriptors, processes or goroutines, because a holder such as `peer elect
// --restart` keeps starting them for months.
func TestGuardsLeakNoResources(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector would close forgotten files
	start := func(change func(*guard.Config)) {
		if g, err := run(t, "exit 0", change); err == nil {
			mustReturn(t, "Dismiss", g.Dismiss)
		}
	}
	descriptors := func() int { fds, _ := os.ReadDir("/proc/self/fd"); return len(fds) }
	start(nil) // Go opens its poller
	for name, use := range map[string]func(){
		"ended":      func() { start(func(c *guard.Config) { c.Conn, _ = os.Stderr.SyscallConn() }) },
		"no command": func() { start(func(c *guard.Config) { c.Path = "/absent" }) },
		"no guard":   func() { start(func(c *guard.Config) { c.Title = "\x00" }) },
		"no descriptors": func() {
			cfg := config(t, "exit 0")
			cfg.Conn, _ = os.Stderr.SyscallConn()
			for free := range 7 { // two pipes, and copies of two ends and of Conn
				withDescriptors(free, func() {
					if _, err := guard.Start(cfg); !errors.Is(err, syscall.EMFILE) {
						t.Errorf("Start with only %d free file descriptors = %v, want EMFILE", free, err)
					}
				})
			}
		},
		"closed": func() {
			ahead := new(guard.Ahead)
			ahead.Prepare(config(t, ""))
			mustReturn(t, "Close", ahead.Close)
		},
	} {
		fds := descriptors()
		pids := children()
		goroutines := runtime.NumGoroutine()
		use()
		testenv.Eventually(t, name+": the goroutines end", func() bool { return runtime.NumGoroutine() <= goroutines })
		if got := descriptors(); got > fds {
			t.Errorf("%s: %d file descriptors are open, want at most the initial %d", name, got, fds)
		}
		if left := slices.DeleteFunc(children(), func(pid string) bool { return slices.Contains(pids, pid) }); len(left) > 0 {
			t.Errorf("%s: the child processes %q were leaked", name, left)
		}
	}
}

// withDescriptors calls f with only the given number of file descriptors available.
func withDescriptors(free int, f func()) {
	var old syscall.Rlimit
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old)
	_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 90, Max: old.Max})
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)
	var taken []int
	for fd, err := syscall.Dup(2); err == nil; fd, err = syscall.Dup(2) {
		taken = append(taken, fd)
	}
	for i, fd := range slices.Backward(taken) {
		if i < len(taken)-free {
			defer syscall.Close(fd)
		} else {
			syscall.Close(fd)
		}
	}
	f()
}

// someHold returns a handle for a lock that does not exist in Redis.
func someHold(t *testing.T) (h lockclient.Handle) {
	if err := json.Unmarshal([]byte(`{"name":"demo"}`), &h); err != nil {
		t.Fatal(err)
	}
	return h
}

// Close also terminates a guard that has a lock handle. The next Prepare starts a new guard.
func TestPrepareAfterCloseStartsANewGuard(t *testing.T) {
	t.Parallel()
	ahead := new(guard.Ahead)
	cfg := config(t, "")
	cfg.Hold = someHold(t)
	for range 2 {
		ahead.Prepare(cfg)
		guardOf(t)
		mustReturn(t, "Close", ahead.Close)
	}
}

// A guard with a lock handle outlives its command, because the holder may still die before
// releasing the lock. Dismiss terminates the guard even if it is suspended.
func TestDismissTerminatesTheGuard(t *testing.T) {
	g, err := run(t, "exit 3", func(c *guard.Config) { c.Hold = someHold(t) })
	if err != nil {
		t.Fatal(err)
	}
	if r := result(t, g); r.Code != 3 {
		t.Errorf("Result = %+v, want code 3", r)
	}
	g.Extend(deadlines(time.Minute, time.Second))
	time.Sleep(50 * time.Millisecond) // allow time for any unwanted effect
	pid := guardOf(t)
	suspend(t, pid)
	mustReturn(t, "Dismiss", g.Dismiss)
	if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("the guard is not reaped: %v", err)
	}
}

// Dismiss waits for the command, and then ends the guard.
func TestDismissWaitsForTheCommand(t *testing.T) {
	g, err := run(t, "sleep 0.05", func(c *guard.Config) { c.Hold = someHold(t) })
	if err != nil {
		t.Fatal(err)
	}
	mustReturn(t, "Dismiss", g.Dismiss)
}

// guardOf returns the live guard that has the test's name as its title.
func guardOf(t *testing.T) (pid int) {
	t.Helper()
	testenv.Eventually(t, "a guard runs", func() bool {
		for _, child := range children() {
			if b, _ := os.ReadFile("/proc/" + child + "/cmdline"); string(b) == guard.Name+"\x00"+t.Name()+"\x00" {
				pid, _ = strconv.Atoi(child)
			}
		}
		return pid != 0
	})
	return pid
}

// mustReturn calls f, and fails the test if f blocks.
func mustReturn(t *testing.T, name string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		t.Fatalf("%s does not return", name)
	}
}
