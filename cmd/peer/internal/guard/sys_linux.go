package guard

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	getTermios = unix.TCGETS
	setTermios = unix.TCSETS

	// subreaper is true if orphaned descendants become children of this process.
	subreaper = true

	// denialDelay is how long KILL must fail with EPERM before the guard reports that.
	denialDelay = 0
)

// clock returns the time since boot in nanoseconds, including suspensions.
func clock() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	}
	return ts.Nano()
}

// dup2 makes the file descriptor fd refer to the same open file as the descriptor from.
func dup2(from, fd int) error { return unix.Dup3(from, fd, 0) }

// nameProcess sets the name of this process for ps and pkill. PR_SET_NAME would name the
// calling thread, which may not be the main one.
func nameProcess(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) }

// becomeSubreaper makes orphaned descendants children of this process.
func becomeSubreaper() error { return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// commandAttr puts the command in its own process group, and makes the kernel kill it
// when the thread that started it ends.
func commandAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// ignoresAny reports whether a process, which may be a zombie, ignores one of sigs. The ID 0 means this
// process.
func ignoresAny(pid int, sigs ...syscall.Signal) bool {
	name := "self"
	if pid != 0 {
		name = strconv.Itoa(pid)
	}
	status, _ := os.ReadFile("/proc/" + name + "/status")
	_, rest, _ := bytes.Cut(status, []byte("\nSigIgn:\t"))
	mask, _, _ := bytes.Cut(rest, []byte("\n"))
	ignored, _ := strconv.ParseUint(string(mask[max(0, len(mask)-16):]), 16, 64)
	return slices.ContainsFunc(sigs, func(sig syscall.Signal) bool { return ignored&(1<<(sig-1)) != 0 })
}

// argumentsOf returns the arguments of a process. The first is "" if they are unknown, and the interpreter for a
// script. Unlike /proc/PID/exe, they can be read after the process has switched users.
func argumentsOf(pid int) []string {
	args, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
	return strings.Split(string(args), "\x00")
}

// peekChildren asks waitid about the selected children, without waiting for them or reaping them.
func peekChildren(idType, id int) (exist, exited bool) {
	var info unix.Siginfo
	err := unix.Waitid(idType, id, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	return !errors.Is(err, unix.ECHILD), info.Signo != 0
}

// isAlive reports whether a child of this process has not exited yet.
func isAlive(child int) bool {
	exists, exited := peekChildren(unix.P_PID, child)
	return exists && !exited
}

// adoptedPIDs returns the orphans that this process has adopted, and possibly its other children.
// The kernel gives orphans to the main thread.
func adoptedPIDs() (pids []int) {
	list, err := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/children", os.Getpid()))
	names := strings.Fields(string(list))
	if err != nil { // a kernel without CONFIG_PROC_CHILDREN
		names = listProc()
	}
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil && isAlive(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// processesOutsideJob returns this process's live descendants that are outside the process groups
// of j. A job is the running command that this process supervises.
func processesOutsideJob(j job) []process {
	return slices.DeleteFunc(descendants(0), func(p process) bool { return p.dead || j.ownsGroup(p.group) })
}

// killDescendants kills and reaps the descendants of this process. It spares two kinds of
// children, with their subtrees: guards (helper processes that each supervise a command), and
// children that started before the time since. That time is in clock ticks after boot.
func killDescendants(since uint64) (killed []process) {
	for left := descendants(since); len(left) > 0; left = descendants(since) {
		for _, p := range left {
			err := syscall.Kill(p.pid, syscall.SIGKILL)
			if err == nil && !slices.ContainsFunc(killed, func(k process) bool { return k.pid == p.pid }) {
				killed = append(killed, p)
			}
		}
		time.Sleep(pollInterval)
		for _, p := range left {
			_, _ = syscall.Wait4(p.pid, nil, syscall.WNOHANG, nil)
		}
	}
	return killed
}

// killDescendantsOf kills the descendants of a child of this process, including any that they
// fork meanwhile.
func killDescendantsOf(child int) (killed []process) {
	seen := map[int]bool{child: true}
	again := true
	// The rounds are bounded, because a process of another user survives and can fork forever.
	for i := 0; again && i < 10; i++ {
		again = false
		for _, p := range processTrees(func(p process) bool { return p.pid != child }) {
			if !seen[p.pid] {
				seen[p.pid] = true
				if syscall.Kill(p.pid, syscall.SIGKILL) == nil {
					killed = append(killed, p)
					again = true
				}
			}
		}
	}
	return killed
}

// survivorsOf returns the descendants of g's guard that a signal should have ended.
func survivorsOf(g *Guard) []process {
	tree := processTrees(func(p process) bool { return p.pid != g.pid })
	return slices.DeleteFunc(tree, func(p process) bool { return !p.dying || p.dead })
}

// maxPIDAge is less than a process needs to fork and begin a session, and ten times what readLastPID
// takes.
const maxPIDAge = 100 * time.Microsecond

// lastPID returns the process ID that the kernel has assigned most recently, or 0 if the kernel lacks
// CONFIG_CHECKPOINT_RESTORE. It reads again if it was preempted, so that the result is still true on return.
func lastPID() (pid int) {
	for range 10 {
		began := time.Now()
		pid = readLastPID()
		if time.Since(began) < maxPIDAge {
			break
		}
	}
	return pid
}

func readLastPID() int {
	fd, err := unix.Open("/proc/sys/kernel/ns_last_pid", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	var text [16]byte
	n, _ := unix.Read(fd, text[:])
	pid, _ := strconv.Atoi(string(bytes.TrimSpace(text[:max(n, 0)])))
	return pid
}

// startTime returns process.started for a running or zombie process, or 0 if there is none.
func startTime(pid int) uint64 {
	p, _ := readProcess(strconv.Itoa(pid))
	return p.started
}

// readProcess parses /proc/NAME/stat. ok is false if name is not a process ID, or if the file
// cannot be read or parsed, as when the process is gone.
func readProcess(name string) (p process, ok bool) {
	pid, err := strconv.Atoi(name)
	if err != nil {
		return p, false
	}
	stat, err := os.ReadFile("/proc/" + name + "/stat")
	if err != nil {
		return p, false
	}
	// pid (comm) state ppid pgrp session …; comm may contain any character, also ")".
	end := bytes.LastIndexByte(stat, ')')
	f := bytes.Fields(stat[max(end, 0)+1:])
	if end < 0 || len(f) < 29 {
		return p, false
	}
	p.pid = pid
	p.name = string(stat[bytes.IndexByte(stat, '(')+1 : end])
	p.parent, _ = strconv.Atoi(string(f[1]))
	p.group, _ = strconv.Atoi(string(f[2]))
	p.session, _ = strconv.Atoi(string(f[3]))
	p.dead = string(f[0]) == "Z" && string(f[17]) == "1" // state and num_threads
	flags, _ := strconv.ParseUint(string(f[6]), 10, 64)
	pending, _ := strconv.ParseUint(string(f[28]), 10, 64)
	const (
		signaledFlag = 0x400                      // PF_SIGNALED
		killBit      = 1 << (syscall.SIGKILL - 1) // the kernel sets it for every fatal signal
	)
	p.dying = p.dead || flags&signaledFlag != 0 || pending&killBit != 0
	p.started, _ = strconv.ParseUint(string(f[19]), 10, 64)
	return p, true
}

// listProc returns the names in /proc.
func listProc() []string {
	d, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer d.Close()
	names, _ := d.Readdirnames(-1)
	return names
}

// maxListings bounds how often processesByParent lists /proc on a host that forks without a pause.
const maxListings = 1000

// processesByParent returns all processes, keyed by their parent's ID. A process that ended before it
// was read may have forked after /proc was listed, so in that case /proc is listed again. The
// arguments are listProc and readProcess, except in tests.
func processesByParent(list func() []string, lookup func(name string) (process, bool)) map[int][]process {
	byParent := make(map[int][]process)
	read := make(map[string]bool)
	again := true
	for i := 0; again && i < maxListings; i++ {
		again = false
		for _, name := range list() {
			if read[name] || name[0] > '9' {
				continue
			}
			read[name] = true
			p, ok := lookup(name)
			if ok {
				byParent[p.parent] = append(byParent[p.parent], p)
			} else if pid, err := strconv.Atoi(name); err == nil {
				for _, orphan := range byParent[pid] { // reparented, so read it again
					delete(read, strconv.Itoa(orphan.pid))
				}
			}
			again = again || !ok || p.dead
		}
	}
	return byParent
}

// descendants returns the descendants of this process. It skips the subtrees of its guards (the
// children that supervise commands) and of children that started before since, in clock ticks since
// boot. Children that are forked meanwhile may be missing.
func descendants(since uint64) []process {
	// Usually no child is left, which waitid tells without reading all of /proc.
	if exist, _ := peekChildren(unix.P_ALL, 0); !exist {
		return nil
	}
	return processTrees(func(p process) bool {
		guards.Lock()
		defer guards.Unlock()
		return p.started < since || guards.pids[p.pid]
	})
}

// processTrees returns the children of this process for which skip is false, and their
// descendants.
func processTrees(skip func(child process) bool) []process {
	byParent := processesByParent(listProc, readProcess)
	out := slices.DeleteFunc(byParent[os.Getpid()], skip)
	for i := 0; i < len(out); i++ {
		out = append(out, byParent[out[i].pid]...)
	}
	return out
}
