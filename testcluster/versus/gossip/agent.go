//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// agent is one process under test.
type agent struct {
	spec
	viewer  viewer
	cmd     *exec.Cmd
	begun   time.Time // just before its start
	exited  chan struct{}
	logFile string
	mark    string
}

// start starts an agent without waiting for it to respond. A restarted agent appends to its earlier
// log.
func (l *lab) start(s spec) (*agent, error) {
	s.Debug = l.job.Debug
	if s.Key == "" {
		s.Key = l.job.Key
	}
	cmd, err := l.product.command(s)
	if err != nil {
		return nil, err
	}
	a := &agent{
		spec: s, cmd: cmd, viewer: l.product.watch(s), exited: make(chan struct{}),
		logFile: filepath.Join(l.job.Dir, s.Name+".log"), mark: l.product.failedMark(),
	}
	log, err := os.OpenFile(a.logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv("PATH"), "HOME="+l.job.Dir)
	cmd.Env = append(cmd.Env, l.job.Env...)
	a.begun = time.Now()
	if err := l.hosts[s.Host].inside(cmd.Start); err != nil {
		return nil, fmt.Errorf("start %s: %w", s.Name, err)
	}
	go func() {
		_ = cmd.Wait() // how it ended is in its log
		close(a.exited)
	}()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.agents = append(l.agents, a)
	return a, nil
}

func (a *agent) pid() int { return a.cmd.Process.Pid }

func (a *agent) signal(s syscall.Signal) {
	if err := syscall.Kill(a.pid(), s); err != nil && !errors.Is(err, syscall.ESRCH) {
		panic(fmt.Errorf("signal %s: %w", a.Name, err)) // the process is a child of ours
	}
}

func (a *agent) running() bool {
	select {
	case <-a.exited:
		return false
	default:
		return true
	}
}

// cpu returns the processor time that the process has used so far.
func (a *agent) cpu() (time.Duration, error) {
	// The kernel's per-process CPU clock, as clock_getcpuclockid(3) names it.
	clock := int32(^a.pid())<<3 | 2
	var ts unix.Timespec
	if err := unix.ClockGettime(clock, &ts); err != nil {
		return 0, fmt.Errorf("read CPU clock of %s: %w", a.Name, err)
	}
	return time.Duration(ts.Nano()), nil
}

// rss returns the resident memory of the process in bytes.
func (a *agent) rss() (int64, error) {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(a.pid()) + "/status")
	if err != nil {
		return 0, fmt.Errorf("read memory of %s: %w", a.Name, err)
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "VmRSS:" {
			kb, err := strconv.ParseInt(f[1], 10, 64)
			return kb << 10, err
		}
	}
	return 0, fmt.Errorf("read memory of %s: no VmRSS", a.Name)
}
