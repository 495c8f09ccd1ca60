//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestMain lets the test binary also run as a worker.
func TestMain(m *testing.M) {
	if part := os.Getenv(insideEnv); part != "" {
		scenarios = append(scenarios,
			scenario{name: "look around", run: lookAround},
			scenario{name: "leave something", run: leaveSomething},
			scenario{name: "two hosts", run: twoHosts})
		os.Exit(inside(part))
	}
	os.Exit(m.Run())
}

// try runs a scenario that TestMain registered, and returns its progress messages.
func try(ctx context.Context, t *testing.T, name string) ([]string, error) {
	t.Helper()
	var notes []string
	_, err := runWorker(ctx, job{Scenario: name, Product: "bare", Dir: t.TempDir(), Limit: time.Minute}, func(s string) { notes = append(notes, s) })
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.ENOSPC) {
		t.Skipf("NOT TESTED: this user may not make namespaces here: %v", err)
	}
	return notes, err
}

func lookAround(l *lab) error {
	b, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		return err
	}
	l.note("pid %d, %d interfaces", os.Getpid(), strings.Count(string(b), ":"))
	return nil
}

// A worker runs as PID 1, and its only network interface is loopback.
func TestWorkerRunsInItsOwnNamespaces(t *testing.T) {
	notes, err := try(t.Context(), t, "look around")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Join(notes, "; "), "pid 1, 1 interfaces"; got != want {
		t.Errorf("the worker's notes = %q, want %q", got, want)
	}
}

// leaveSomething starts a long-running process that holds a file open. It reports the file's name,
// which the test uses to find the process.
func leaveSomething(l *lab) error {
	f, err := os.Create(l.job.Dir + "/fifo")
	if err != nil {
		return err
	}
	cmd := exec.Command("sleep", "3600")
	cmd.ExtraFiles = []*os.File{f}
	if err := cmd.Start(); err != nil {
		return err
	}
	l.note("%s", f.Name())
	return l.wait(time.Hour)
}

// When a worker exits, the processes that it started are killed.
func TestWorkerExitKillsItsChildren(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var file string
	_, err := runWorker(ctx, job{Scenario: "leave something", Product: "bare", Dir: t.TempDir(), Limit: time.Minute}, func(s string) {
		file = s
		if n := holders(t, s); n != 2 {
			t.Errorf("%d processes hold %s open, want the worker and what it started", n, s)
		}
		cancel()
	})
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.ENOSPC) {
		t.Skipf("NOT TESTED: this user may not make namespaces here: %v", err)
	}
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the worker's error = %v, want it cancelled", err)
	}
	if n := holders(t, file); n != 0 {
		t.Errorf("%d processes still hold %s open", n, file)
	}
}

// holders counts the processes that have file open.
func holders(t *testing.T, file string) int {
	t.Helper()
	procs, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, p := range procs {
		fds, _ := os.ReadDir("/proc/" + p.Name() + "/fd")
		for _, fd := range fds {
			if to, _ := os.Readlink("/proc/" + p.Name() + "/fd/" + fd.Name()); to == file {
				n++
				break
			}
		}
	}
	return n
}

// twoHosts connects from one host to another before, during and after a partition.
func twoHosts(l *lab) error {
	specs, err := l.hostSpecs(2)
	if err != nil {
		return err
	}
	a, b := []*agent{{spec: specs[0]}}, []*agent{{spec: specs[1]}}
	ask := func() string {
		// Nothing listens on the port, so a reachable host refuses the connection.
		cmd := exec.Command("/bin/sh", "-c", fmt.Sprintf("timeout 1 bash -c 'echo > /dev/tcp/%s/9' 2>&1", specs[1].Host))
		var out strings.Builder
		cmd.Stdout = &out
		_ = l.hosts[specs[0].Host].inside(cmd.Run) // it fails either way
		if strings.Contains(out.String(), "refused") {
			return "reached"
		}
		return "silent"
	}
	l.note("%s", ask())
	if err := l.cut(a, b); err != nil {
		return err
	}
	l.note("%s", ask())
	if err := l.mend(); err != nil {
		return err
	}
	l.note("%s", ask())
	return nil
}

func TestPartitionBlocksTrafficUntilHealed(t *testing.T) {
	for _, tool := range []string{"ip", "nft", "bash", "timeout"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("NOT TESTED: there is no %s here", tool)
		}
	}
	notes, err := try(t.Context(), t, "two hosts")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Join(notes, ", "), "reached, silent, reached"; got != want {
		t.Errorf("the worker's notes = %q, want %q", got, want)
	}
}
