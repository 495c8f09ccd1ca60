package robustness

import (
	"context"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/testcluster/redishosts"
)

// A host runs units as systemd and cron would, and can lose its power. Faults may overlap, so it counts
// how many of them keep it off, or keep a unit stopped.
type host struct {
	*redishosts.Host
	*recorder
	ctx   context.Context
	tasks *sync.WaitGroup

	mu        sync.Mutex
	off       int
	disabled  map[string]int // by unit
	processes []*process     // those that are running
}

// A unit is a command that a host starts repeatedly.
type unit struct {
	name      string
	args, env []string
	period    int // of a ScheduledJob
}

type process struct {
	*os.Process
	unit      string
	signalled bool
}

// supervise starts u, and starts it again after each exit and a pause. A unit that a fault has kept from
// starting starts as soon as that fault ends.
func (h *host) supervise(u unit, pause func() time.Duration) {
	h.tasks.Go(func() {
		for next := time.Duration(0); retry.Sleep(h.ctx, next); {
			next = 20 * time.Millisecond
			if h.run(u) {
				next = pause()
			}
		}
	})
}

// schedule starts u in every period, even if it is still running, with the period's number as a further
// argument. The host's clock is late by skew.
func (h *host) schedule(u unit, skew time.Duration) {
	h.tasks.Go(func() {
		for period := h.now()/JobPeriod + 1; retry.Sleep(h.ctx, period*JobPeriod+skew-h.now()); period++ {
			numbered := u
			numbered.args = append(slices.Clip(u.args), strconv.Itoa(int(period)))
			h.tasks.Go(func() { h.run(numbered) })
		}
	})
}

// scheduleEveryMinute is like schedule for the minutes of the real clock, by which peer reads a cron expression.
func (h *host) scheduleEveryMinute(u unit, first time.Time, delay time.Duration) {
	h.tasks.Go(func() {
		for due := first; retry.Sleep(h.ctx, time.Until(due.Add(delay))); due = due.Add(time.Minute) {
			numbered := u
			numbered.period = int(due.Unix() / 60)
			numbered.args = append(slices.Clip(u.args), strconv.Itoa(numbered.period))
			h.tasks.Go(func() { h.run(numbered) })
		}
	})
}

// run runs u once and records that, unless the host is off or the unit is disabled.
func (h *host) run(u unit) (started bool) {
	source := h.Name + "/" + u.name
	cmd := h.Command(u.args...)
	cmd.Env = append(h.Env(), u.env...)
	cmd.Stdout = &logWriter{recorder: h.recorder, source: source}
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}

	h.mu.Lock()
	if h.off > 0 || h.disabled[u.name] > 0 {
		h.mu.Unlock()
		return false
	}
	start := h.now()
	ended, err := testenv.StartProcess(cmd)
	if err != nil {
		h.mu.Unlock()
		h.t.Errorf("start %s: %v", source, err)
		return true // so that it is not tried again at once
	}
	p := &process{Process: cmd.Process, unit: u.name}
	h.processes = append(h.processes, p)
	h.mu.Unlock()

	<-ended
	h.mu.Lock()
	defer h.mu.Unlock()
	h.processes = slices.DeleteFunc(h.processes, func(other *process) bool { return other == p })
	run := Run{Start: start, End: h.now(), Unit: u.name, Host: h.Name, Status: cmd.ProcessState.ExitCode(), Signalled: p.signalled, Period: u.period}
	h.add(func(history *History) { history.Runs = append(history.Runs, run) })
	h.logf(source, "[exit %d after %.1f s]", run.Status, (run.End - run.Start).Seconds())
	return true
}

// signal sends a signal to the processes of a unit.
func (h *host) signal(name string, sig syscall.Signal) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range h.processes {
		if p.unit == name {
			p.signalled = p.signalled || sig == syscall.SIGTERM || sig == syscall.SIGKILL
			_ = p.Signal(sig) // it may have ended
		}
	}
}

// disable keeps a unit from starting until enable is called, and sends it a signal.
func (h *host) disable(name string, sig syscall.Signal) (enable func()) {
	count := func(change int) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.disabled[name] += change
	}
	count(1)
	h.signal(name, sig)
	return func() { count(-1) }
}

// awaitExit waits until a unit has no process. Like systemd, it kills one that takes too long.
func (h *host) awaitExit(name string) {
	hasEnded := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return !slices.ContainsFunc(h.processes, func(p *process) bool { return p.unit == name })
	}
	for !testenv.Poll(30*time.Second, 20*time.Millisecond, hasEnded) {
		h.signal(name, syscall.SIGKILL)
	}
}

func (h *host) powerOff() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.off++
	if h.off > 1 {
		return
	}
	for _, p := range h.processes {
		p.signalled = true
	}
	h.PowerOff(func() {
		for _, p := range h.processes { // one that has just started may not be in the namespace yet
			_ = p.Kill()
		}
	})
}

func (h *host) powerOn() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.off == 1 {
		h.PowerOn()
	}
	h.off--
}
