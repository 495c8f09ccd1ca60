// Package cron implements a call of `peer cron`: it runs the jobs of a minute side by side.
//
// Each job gets a process of its own, a second copy of this program, which does what `peer job` does. So jobs share no
// signals, no terminal and no orphaned processes, and this package has no rule about when or where a job may run.
//
//	peer cron FILE          passes signals on, and sums up; the jobs survive its death
//	 └─ cron-job            reads an Order, decides, holds the lock, delivers the output, and writes a result
//	     └─ lock-guard
//	         └─ sh -c COMMAND
//
// No job's name is among the arguments of these processes, where a script's `pgrep -f` would find it.
package cron

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/self"
)

// A Call is one `peer cron` process. Its jobs write to the standard output and error of this process.
type Call struct {
	Path    string       // of the file
	Environ environ.List // of this process
	IsTyped bool         // a person has started it on a terminal

	mu        sync.Mutex
	processes map[*os.Process]bool // of the running jobs
	stop      os.Signal            // the last signal that was passed on
}

// Run calls startMinute for minute, and for later ones if BusyBox's crond waits for this call. startMinute must call
// RunJobs, and is called concurrently. Run returns its first error, once all jobs have ended.
func (c *Call) Run(minute time.Time, startMinute func(time.Time) error) error {
	c.processes = map[*os.Process]bool{}
	stopped, stopForwarding := c.forwardSignals()
	err := runMinutes(minute, startMinute, c.takeCharge(), stopped)
	stopForwarding()
	if c.stop != nil {
		return exit.BySignal(c.stop)
	}
	return err
}

// takeCharge returns a function that reports whether this call must start the later minutes.
func (c *Call) takeCharge() (isInCharge func() bool) {
	isAwaited := func() bool { return isUnderBusyBoxCrond("/proc", strconv.Itoa(os.Getppid())) }
	info, err := os.Stat(c.Path)
	canReread := err == nil && info.Mode().IsRegular() // unlike a pipe
	if !canReread || !isAwaited() {
		return func() bool { return false }
	}
	isNewest := becomeNewestCall(c.Path)
	return func() bool { return isNewest() && isAwaited() }
}

// RunJobs carries out the orders, and waits until their jobs have ended. It returns the status of the first job that has
// one other than 0.
func (c *Call) RunJobs(orders []Order) error {
	results := make([]result, len(orders))
	var running sync.WaitGroup
	for i, order := range orders {
		running.Go(func() { results[i] = c.run(order) })
	}
	running.Wait()
	c.mu.Lock()
	isStopped := c.stop != nil
	c.mu.Unlock()
	if isStopped {
		return nil
	}
	news := results
	if !c.IsTyped {
		news = withoutKnownOutages(c.Path, results, time.Now())
	}
	for _, line := range summarize(news) {
		writeLine(os.Stderr, fmt.Appendln(nil, "peer:", output.Sanitize(line)))
	}
	if i := slices.IndexFunc(results, func(r result) bool { return r.Code != exit.OK }); i >= 0 {
		return exit.WithCode(results[i].Code, nil)
	}
	return nil
}

// forwardSignals passes each request to stop on to the jobs, until stop is called. The first one closes stopped.
func (c *Call) forwardSignals() (stopped <-chan struct{}, stop func()) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // the call continues if the reader of its output is gone
	signals := make(chan os.Signal, 4)
	for _, s := range []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	first := make(chan struct{})
	var forwarding sync.WaitGroup
	forwarding.Go(func() {
		for s := range signals {
			c.mu.Lock()
			if c.stop == nil {
				close(first)
			}
			c.stop = s
			for p := range c.processes {
				_ = p.Signal(s) // it may have ended
			}
			c.mu.Unlock()
		}
	})
	return first, func() {
		signal.Stop(signals)
		close(signals)
		forwarding.Wait()
	}
}

// run runs the process of one job.
func (c *Call) run(o Order) result {
	r, err := c.runProcess(o)
	if err != nil {
		r = result{Code: exit.Failed, Message: fmt.Sprintf("%s: %v", o.Title(), err)}
	}
	r.name = o.Name
	return r
}

func (c *Call) runProcess(o Order) (r result, err error) {
	cmd, err := self.Detached(ProcessName)
	if err != nil {
		return r, err
	}
	var order, reply bytes.Buffer
	if err := gob.NewEncoder(&order).Encode(o); err != nil { // unlike JSON, gob keeps text that is not UTF-8
		return r, err
	}
	cmd.Env = c.Environ
	cmd.Stdin = &order
	cmd.Stdout = &reply
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{os.Stdout, os.Stderr}
	if hasStarted, err := c.start(cmd); !hasStarted {
		return r, err
	}
	waitErr := cmd.Wait() // it also fails if this is process 1, which reaps every child
	c.mu.Lock()
	delete(c.processes, cmd.Process)
	c.mu.Unlock()
	if err := gob.NewDecoder(&reply).Decode(&r); err != nil {
		return r, fmt.Errorf("its process has ended without a result: %w", cmp.Or(waitErr, err))
	}
	return r, nil
}

// start starts cmd, unless this process has been asked to stop.
func (c *Call) start(cmd *exec.Cmd) (hasStarted bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop != nil {
		return false, nil
	}
	if err := cmd.Start(); err != nil {
		return false, err
	}
	c.processes[cmd.Process] = true
	return true, nil
}
