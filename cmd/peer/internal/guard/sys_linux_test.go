package guard

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// headlessVar makes the test binary end its main thread, but not its other threads.
const headlessVar = "GUARD_TEST_HEADLESS"

func init() { // only init is sure to run on the main thread
	if os.Getenv(headlessVar) != "" {
		_, _, _ = syscall.RawSyscall(syscall.SYS_EXIT, 0, 0, 0)
	}
}

// A process whose main thread has exited looks like a zombie. It must count as alive while its
// other threads are running.
func TestZombieWithRunningThreadsCountsAsAlive(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), headlessVar+"=1")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }()
	pid := cmd.Process.Pid
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
		if b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)); strings.Contains(string(b), "State:\tZ") {
			break
		}
		if time.Now().After(end) {
			t.Fatal("the main thread does not end")
		}
	}
	isChild := func(p process) bool { return p.pid == pid }
	if !slices.ContainsFunc(processesOutsideJob(job{unusedPID, unusedPID}), isChild) {
		t.Error("a process with threads counts as dead")
	}
	if slices.ContainsFunc(processesOutsideJob(job{pgid: syscall.Getpgrp()}), isChild) {
		t.Error("the child counts as outside its own process group")
	}
	_ = cmd.Process.Kill()
	_ = unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
	if slices.ContainsFunc(processesOutsideJob(job{unusedPID, unusedPID}), isChild) {
		t.Error("a zombie counts as alive")
	}
}

// Start times are measured in clock ticks, so a command and its guard may have the same start time.
func TestDescendantsOmitsProcessesStartedBeforeTheGivenTime(t *testing.T) {
	cmd := exec.Command("true")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	for later, want := range []bool{true, false} {
		found := descendants(startTime(cmd.Process.Pid) + uint64(later))
		if got := slices.ContainsFunc(found, func(p process) bool { return p.pid == cmd.Process.Pid }); got != want {
			t.Errorf("descendants(child's start time + %d ticks) includes the child = %v, want %v", later, got, want)
		}
	}
}

// Processes fork and exit during a scan of /proc. Each listing has entries of the form
// "PID<PARENT", with "z" after a zombie. A bare PID is a process that exits before its entry is
// read. The guard is process 1.
func TestProcScanHandlesForksAndExits(t *testing.T) {
	for name, c := range map[string]struct {
		listings []string
		want     []int // the guard's children
	}{
		"nothing changes":          {[]string{"self 5<1 6<5 97<1"}, []int{5, 97}},
		"forked and reaped":        {[]string{"5 7<2", "6<1 7<2"}, []int{6}},
		"forked and a zombie":      {[]string{"5<1z", "5<1z 6<1"}, []int{5, 6}},
		"twice":                    {[]string{"4<1 5", "4<1 6", "4<1 7<1"}, []int{4, 7}},
		"process IDs have wrapped": {[]string{"5<30000 30000", "5<1"}, []int{5}},
	} {
		var now map[string]process
		listed := 0
		list := func() (names []string) {
			listed++
			if listed > len(c.listings) {
				return nil
			}
			now = map[string]process{}
			for word := range strings.FieldsSeq(c.listings[listed-1]) {
				name, parent, ok := strings.Cut(strings.TrimSuffix(word, "z"), "<")
				names = append(names, name)
				if ok {
					p := process{dead: strings.HasSuffix(word, "z")}
					p.pid, _ = strconv.Atoi(name)
					p.parent, _ = strconv.Atoi(parent)
					now[name] = p
				}
			}
			return names
		}
		var got []int
		for _, p := range processesByParent(list, func(name string) (process, bool) { p, ok := now[name]; return p, ok })[1] {
			got = append(got, p.pid)
		}
		if !slices.Equal(got, c.want) || listed != len(c.listings) {
			t.Errorf("%s: found the PIDs %v in %d listings of /proc, want %v in %d listings", name, got, listed, c.want, len(c.listings))
		}
	}
}

func TestProcScanStopsAfterMaxListings(t *testing.T) {
	listed := 0
	processesByParent(
		func() []string { listed++; return []string{strconv.Itoa(min(listed, 2*maxListings))} },
		func(string) (process, bool) { return process{}, false },
	)
	if listed != maxListings {
		t.Errorf("/proc was listed %d times, want %d", listed, maxListings)
	}
}
