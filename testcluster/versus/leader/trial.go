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

// leaderLine is what a candidate prints when it leads.
const leaderLine = "leads"

// A trial has the processes and files of one measurement. Its first error ends ctx, and from then
// on its methods do nothing.
type trial struct {
	ctx     context.Context
	fail    context.CancelCauseFunc
	dir     string
	log     *os.File
	started []process
	toKill  []*os.Process // by family; they may have lost their parents since
	wg      sync.WaitGroup
}

type process struct {
	*os.Process
	elected chan time.Time
}

func newTrial(ctx context.Context) (t *trial, err error) {
	t = &trial{}
	if t.dir, err = os.MkdirTemp("", "versus-leader-"); err != nil {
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

// ports has those that port has returned: a server may not have bound its own yet.
var usedPorts sync.Map

// port returns a port of loopback that is free now.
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
		for lines := bufio.NewScanner(out); lines.Scan(); fmt.Fprintln(t.log, lines.Text()) {
			if lines.Text() == leaderLine && len(p.elected) == 0 {
				p.elected <- time.Now()
			}
		}
		_ = cmd.Wait()
	})
	return p
}

// until runs a program until it succeeds.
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

// leads waits until p leads, and returns when that began.
func (t *trial) awaitLeader(p process) (at time.Time) {
	select {
	case at = <-p.elected:
	case <-t.ctx.Done():
	case <-time.After(stepTimeout):
		t.fail(fmt.Errorf("no leader within %v", stepTimeout))
	}
	return at
}

// family returns p and its descendants.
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
		return nil // it has ended, and its number may be another's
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

// stat returns zero values for a process that is gone.
func procStat(pid int) (name, state string, parent int) {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(b), "(")
	name, rest, _ = strings.Cut(rest, ") ")
	_, _ = fmt.Sscan(rest, &state, &parent)
	return name, state, parent
}
