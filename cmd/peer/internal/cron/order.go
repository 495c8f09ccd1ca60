package cron

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/crontab"
	"github.com/peerhq/peer/cmd/peer/internal/environ"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/base/hint"
)

// ProcessName is the name under which this program is started again for one job.
const ProcessName = "cron-job"

// An Order is one start of a job.
type Order struct {
	Name     string
	Flags    []string  // of `peer job`
	Schedule string    // as for --expect
	Due      time.Time // zero for a run by hand

	Args           []string
	Environ        environ.List
	Dir            string // empty for that of peer cron
	Input          string
	DiscardsOutput bool
	MailTo         string // of the file

	File  crontab.Version
	Rerun string // as in job.Line
}

// OrderFor returns the start of job, which is in this version of the file at path, by a process with the environment caller.
func OrderFor(job crontab.Job, path string, version crontab.Version, caller environ.List, due time.Time) Order {
	env := job.Environ(caller)
	o := Order{
		Name: job.Name, Flags: job.Flags, Schedule: job.Schedule.Cron(), Due: due,
		Args: []string{env.Get("SHELL"), "-c", job.Script(env.Get("SHELL"))}, Environ: env, Dir: env.Get("HOME"), Input: job.Input,
		DiscardsOutput: job.DiscardsOutput(), MailTo: job.Vars.Get("MAILTO"),
		File: version, Rerun: fmt.Sprintf("`%s` as the user %s", RerunLine(job.Name, path), currentUser()),
	}
	if job.Vars.Get("HOME") == "" && o.CheckDir() != nil { // cron also runs the jobs of a user who has no home
		o.Dir = ""
	}
	return o
}

// RerunLine returns the command line that runs the job name of the file at path by hand.
func RerunLine(name, path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if path == declared.DefaultPath {
		return hint.Line("peer cron --now %v", name)
	}
	return hint.Line("peer cron --now %v %s", name, path)
}

// Title returns how messages about the job begin.
func (o Order) Title() string { return "cron: " + o.Name }

// CheckDir returns an error if the job cannot start in its directory.
func (o Order) CheckDir() error {
	if o.Dir == "" {
		return nil
	}
	if _, err := os.Stat(o.Dir + "/."); err != nil {
		return exit.WithCode(exit.NotRunnable, fmt.Errorf("%s: the job cannot run in HOME, which is %s: %w", o.Title(), o.Dir, errors.Unwrap(err)))
	}
	return nil
}

// OpenInput implements runner.Streams.OpenInput. Each call closes the file of the call before it.
func (o Order) OpenInput() func() (*os.File, error) {
	var mu sync.Mutex
	var previous *os.File
	return func() (*os.File, error) {
		reader, writer, err := os.Pipe()
		if err != nil {
			return nil, fmt.Errorf("open the job's input: %w", err)
		}
		go func() { // if the job reads nothing, this may last until the next call, or until the process exits
			defer writer.Close()
			_, _ = io.WriteString(writer, o.Input)
		}()
		mu.Lock()
		defer mu.Unlock()
		_ = previous.Close() // nil at first
		previous = reader
		return reader, nil
	}
}

// Serve is the process of one job. It passes its Order and the job's output to run, and returns its exit status.
func Serve(run func(Order, *Output) error) int {
	var o Order
	if err := gob.NewDecoder(os.Stdin).Decode(&o); err != nil {
		fmt.Fprintf(os.Stderr, "peer: %s is started by `peer cron`, not by hand\n", ProcessName)
		return exit.Usage
	}
	var r result
	if err := run(o, &Output{order: o, stdout: inheritedFile(3), stderr: inheritedFile(4)}); err != nil {
		code, isQuiet := exit.CodeOf(err)
		r.Code = code
		if !isQuiet {
			r.Message = err.Error()
		}
	}
	_ = gob.NewEncoder(os.Stdout).Encode(r) // peer cron may have been killed
	return r.Code
}
