// Package cron implements a call of `peer cron`: it runs the jobs of one minute side by side.
//
// Each job gets a process of its own, a second copy of this program, which does what `peer job` does. So jobs share no
// signals, no terminal and no orphaned processes, and this package has no rule about when or where a job may run.
//
//	peer cron FILE            prefixes the output, passes signals on, and sums up
//	 └─ cron-job backup       reads an Order, decides, holds the lock, and writes a result
//	     └─ lock-guard backup
//	         └─ sh -c COMMAND
package cron

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/linepipe"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/self"
)

// A call has the processes of one minute's jobs.
type call struct {
	out     *output.Printer
	environ environ.List
	copying sync.WaitGroup

	mu        sync.Mutex
	processes []*os.Process
	stop      os.Signal // the last signal that was passed on
}

// Run carries out the orders, and waits until their jobs have ended. It returns the status of the first job that has one
// other than 0. caller is the environment of this process.
func Run(orders []Order, caller environ.List, out *output.Printer) error {
	c := &call{out: out, environ: caller}
	if linepipe.SameFile(out.Stdout, out.Stderr) {
		c.out = &output.Printer{Stdout: out.Stderr, Stderr: out.Stderr, Name: out.Name}
	}
	stopForwarding := c.forwardSignals()
	results := make([]result, len(orders))
	var running sync.WaitGroup
	for i, order := range orders {
		running.Go(func() { results[i] = c.run(order) })
	}
	running.Wait()
	stopForwarding()
	c.copying.Wait()
	if c.stop != nil {
		return exit.BySignal(c.stop)
	}
	for _, line := range summarize(results) {
		fmt.Fprintln(c.out.Stderr, "peer:", output.Sanitize(line))
	}
	if i := slices.IndexFunc(results, func(r result) bool { return r.Code != exit.OK }); i >= 0 {
		return exit.WithCode(results[i].Code, nil)
	}
	return nil
}

// forwardSignals passes each request to stop on to the jobs, until its result is called.
func (c *call) forwardSignals() (stop func()) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // the jobs continue if the reader of their output is gone
	signals := make(chan os.Signal, 4)
	for _, s := range []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	var forwarding sync.WaitGroup
	forwarding.Go(func() {
		for s := range signals {
			c.mu.Lock()
			c.stop = s
			for _, p := range c.processes {
				_ = p.Signal(s) // it may have ended
			}
			c.mu.Unlock()
		}
	})
	return func() {
		signal.Stop(signals)
		close(signals)
		forwarding.Wait()
	}
}

// run runs the process of one job.
func (c *call) run(o Order) result {
	r, err := c.runProcess(o)
	if err != nil {
		r = result{Code: exit.Failed, Message: fmt.Sprintf("%s: %v", o.Title(), err)}
	}
	r.name = o.Name
	return r
}

func (c *call) runProcess(o Order) (r result, err error) {
	cmd, err := self.Detached(ProcessName)
	if err != nil {
		return r, err
	}
	var order, reply bytes.Buffer
	if err := gob.NewEncoder(&order).Encode(o); err != nil { // unlike JSON, gob keeps text that is not UTF-8
		return r, err
	}
	cmd.Args = append(cmd.Args, o.Name)
	cmd.Env = c.environ
	cmd.Stdin = &order
	cmd.Stdout = &reply
	cmd.Stderr = c.out.Stderr
	for _, dst := range c.destinations(o) {
		pipe, err := linepipe.Open(dst, o.Name+": ", &c.copying)
		if err != nil {
			return r, err
		}
		defer pipe.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, pipe.Writer)
	}
	cmd.ExtraFiles = append(cmd.ExtraFiles, cmd.ExtraFiles[0])[:2]
	if hasStarted, err := c.start(cmd); !hasStarted {
		return r, err
	}
	waitErr := cmd.Wait() // it also fails if this is process 1, which reaps every child
	if err := gob.NewDecoder(&reply).Decode(&r); err != nil {
		return r, fmt.Errorf("its process has ended without a result: %w", cmp.Or(waitErr, err))
	}
	return r, nil
}

// destinations returns where a job's standard output and error go. If that is one place, they share a pipe, which keeps
// their lines in order.
func (c *call) destinations(o Order) []io.Writer {
	switch {
	case o.DiscardsOutput:
		return []io.Writer{io.Discard}
	case linepipe.SameFile(c.out.Stdout, c.out.Stderr):
		return []io.Writer{c.out.Stderr}
	}
	return []io.Writer{c.out.Stdout, c.out.Stderr}
}

// start starts cmd, unless this process has been asked to stop.
func (c *call) start(cmd *exec.Cmd) (hasStarted bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stop != nil {
		return false, nil
	}
	if err := cmd.Start(); err != nil {
		return false, err
	}
	c.processes = append(c.processes, cmd.Process)
	return true, nil
}

// maxNamed bounds the names in a line about many jobs.
const maxNamed = 10

// summarize returns a line for each result with a message. All jobs that the agent, Redis or the settings have kept from
// deciding share one line.
func summarize(results []result) (lines []string) {
	var undecided []string
	cause := ""
	for _, r := range results {
		switch {
		case r.Message == "":
		case slices.Contains([]int{exit.Unavailable, exit.Refused, exit.Config}, r.Code):
			undecided = append(undecided, r.name)
			cause = cmp.Or(cause, r.Message)
		default:
			lines = append(lines, r.Message)
		}
	}
	if more := len(undecided) - maxNamed; more > 0 {
		undecided = append(undecided[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	if cause != "" {
		lines = append(lines, fmt.Sprintf("%s; so %s did not run on this host", cause, strings.Join(undecided, ", ")))
	}
	return lines
}
