//go:build linux

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// leaderLine is the line that a candidate prints when it becomes the leader.
const leaderLine = "leads"

// A trial owns the processes and files of one measurement. Its first error cancels ctx, and from then
// on its methods do nothing.
type trial struct {
	ctx     context.Context
	fail    context.CancelCauseFunc
	dir     string
	log     *os.File
	started []process
	toKill  []*os.Process // all processes seen by processTree, which may be orphans by now
	wg      sync.WaitGroup
}

type process struct {
	*os.Process
	elected chan time.Time // receives the time at which the process printed leaderLine
}

func newTrial(ctx context.Context) (t *trial, err error) {
	t = &trial{}
	t.dir, err = os.MkdirTemp("", "versus-leader-")
	if err != nil {
		return nil, err
	}
	t.ctx, t.fail = context.WithCancelCause(ctx)
	t.log, err = os.Create(filepath.Join(t.dir, "log"))
	return t, err
}

// close kills all processes. After an error it keeps the files, and adds the name of the log.
func (t *trial) close(err error) error {
	for _, p := range t.started {
		t.processTree(p)
	}
	for _, p := range t.toKill {
		_ = p.Kill()
	}
	t.wg.Wait()
	t.log.Close()
	if err != nil {
		return fmt.Errorf("%w; see %s", err, t.log.Name())
	}
	return os.RemoveAll(t.dir)
}

// usedPorts contains the ports that freePort has returned. They must not be returned again, because
// a server may not have bound its port yet.
var usedPorts sync.Map

// freePort returns a loopback port that is free now.
func (t *trial) freePort() string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.fail(err)
		return ""
	}
	defer l.Close()
	port := l.Addr().(*net.TCPAddr).Port
	if _, used := usedPorts.LoadOrStore(port, true); used {
		return t.freePort()
	}
	return strconv.Itoa(port)
}

// start starts a program in a process group of its own.
func (t *trial) start(argv ...string) process {
	cmd := exec.CommandContext(t.ctx, argv[0], argv[1:]...)
	cmd.Stderr = t.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.fail(err)
		return process{}
	}
	p := process{cmd.Process, make(chan time.Time, 1)}
	t.started = append(t.started, p)
	t.wg.Go(func() {
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			if lines.Text() == leaderLine && len(p.elected) == 0 {
				p.elected <- time.Now()
			}
			fmt.Fprintln(t.log, lines.Text())
		}
		_ = cmd.Wait()
	})
	return p
}

// retry runs a program once a second until it succeeds. It fails the trial after stepTimeout.
func (t *trial) retry(argv ...string) {
	for end := time.Now().Add(stepTimeout); t.ctx.Err() == nil; time.Sleep(time.Second) {
		out, err := exec.CommandContext(t.ctx, argv[0], argv[1:]...).CombinedOutput()
		if err == nil {
			return
		}
		if errors.Is(err, exec.ErrNotFound) || time.Now().After(end) {
			t.fail(fmt.Errorf("%s: %w: %s", argv[0], err, out))
		}
	}
}

// awaitLeader waits until p leads, and returns when that began.
func (t *trial) awaitLeader(p process) (at time.Time) {
	select {
	case at = <-p.elected:
	case <-t.ctx.Done():
	case <-time.After(stepTimeout):
		t.fail(fmt.Errorf("no leader within %v", stepTimeout))
	}
	return at
}

// processTree returns p and its descendants, and records them for close to kill.
func (t *trial) processTree(p process) []*os.Process {
	entries, _ := os.ReadDir("/proc")
	children := map[int][]int{}
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			_, _, parent := procStat(pid)
			children[parent] = append(children[parent], pid)
		}
	}
	if p.Signal(syscall.Signal(0)) != nil {
		return nil // p has ended, and its PID may have been reused
	}
	processTree := []*os.Process{p.Process}
	for i := 0; i < len(processTree); i++ {
		for _, pid := range children[processTree[i].Pid] {
			child, _ := os.FindProcess(pid) // never fails on Linux
			processTree = append(processTree, child)
		}
	}
	t.toKill = append(t.toKill, processTree...)
	return slices.Clip(processTree)
}

// procStat parses /proc/PID/stat. It returns zero values for a process that is gone.
func procStat(pid int) (name, state string, parent int) {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(b), "(")
	name, rest, _ = strings.Cut(rest, ") ")
	_, _ = fmt.Sscan(rest, &state, &parent)
	return name, state, parent
}
