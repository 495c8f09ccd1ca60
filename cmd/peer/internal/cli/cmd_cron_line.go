package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/cron"
	"github.com/peerhq/peer/cmd/peer/internal/crontab"
	"github.com/peerhq/peer/cmd/peer/internal/job"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

// This file turns a line of `peer cron` into a `peer job`.

// markerFlags are the flags of `peer job` that a marker takes.
var markerFlags = []string{"at-most", "attempts", "connect-wait", "ttl", "stop-timeout", "stop-signal", "grace"}

// lineCommand returns a command that has only the flags of a marker, and those in more.
func lineCommand(more ...cmdline.Flag) *cmdline.Command {
	cmd := &cmdline.Command{Name: "cron", Flags: more, AbsentFlags: absentJobFlags()}
	for _, f := range jobCommand().Flags {
		if slices.Contains(markerFlags, f.Name) {
			cmd.Flags = append(cmd.Flags, f)
		} else {
			cmd.AbsentFlags[f.Name] = "a marker takes only --" + strings.Join(markerFlags, ", --")
		}
	}
	return cmd
}

// callWithFlags parses the flags of o as those of cmd, and calls run as if o had been typed after `peer job`.
func callWithFlags(ctx context.Context, p cmdline.Process, cmd *cmdline.Command, o cron.Order, run func(*invocation) error) error {
	result := errors.New("--help is no flag of a job, so remove it")
	cmd.Run = func(c *cmdline.Call) error {
		c.Args = append([]string{o.Name, "--"}, o.Args...)
		result = action(run)(c)
		return nil
	}
	app := cmdline.App{Commands: []*cmdline.Command{cmd}}
	if err := app.Run(ctx, p, append([]string{cmd.Name}, o.Flags...)); err != nil {
		return err
	}
	return result
}

// orDaily returns s, or a daily schedule if s has no times. Such a line runs only by hand, but its flags need defaults too.
func orDaily(s schedule.Schedule) schedule.Schedule {
	if s.NextStart(time.Now()).IsZero() {
		s, _ = schedule.Parse("@daily")
	}
	return s
}

// backgroundMargin is how long before its next time a job's background processes have been killed, so that the lock is
// free by then.
const backgroundMargin = 10 * time.Second

// runOrder runs a line as a job. afterRun is as in job.Line.
func runOrder(ctx context.Context, p cmdline.Process, o cron.Order, streams runner.Streams, afterRun func(failure string)) error {
	expect, err := schedule.Parse(o.Schedule)
	if err != nil {
		return err
	}
	return callWithFlags(ctx, p, lineCommand(cronConnectionFlags()...), o, func(inv *invocation) error {
		inv.Name = o.Title()
		inv.NoteQueue = output.NewQueue(inv.Stderr, inv.Name)
		defer inv.NoteQueue.Flush()
		spec, options, err := parseJob(inv, orDaily(expect))
		if err != nil {
			return err
		}
		spec.Environ = o.Environ
		spec.Dir = o.Dir
		spec.StartErr = cmp.Or(spec.StartErr, o.CheckDir())
		spec.Streams = streams
		spec.Streams.OpenInput = o.OpenInput()
		spec.HidesName = true
		spec.BackgroundUntil = orDaily(expect).NextStart(time.Now()).Add(-spec.Grace - backgroundMargin)
		options.Line = &job.Line{Due: o.Due, Rerun: o.Rerun, FileHasChanged: o.File.HasChanged, AfterRun: afterRun}
		if o.Due.IsZero() {
			options.ByHand = true
			options.Attempts = 1
		} else {
			spec.Expect = expect
			options.Line.StartsOver = !inv.IsSet("connect-wait")
		}
		return startJob(inv, spec, options)
	})
}

// cronJobMain is the process of one job of `peer cron`. Its remarks go only to a terminal, because cron would mail them.
func cronJobMain() int {
	p := cmdline.Process{Stdout: io.Discard, Stderr: io.Discard, Environ: os.Environ()}
	if output.IsTerminal(os.Stderr) {
		p.Stderr = os.Stderr
	}
	return cron.Serve(func(o cron.Order, out *cron.Output) error {
		return runOrder(context.Background(), p, o, runner.Streams{OpenOutput: out.Open}, out.EndRun)
	})
}

// markers parses the flags of a file's markers. It remembers the results, because most lines of a long file have the same.
type markers struct {
	ctx     context.Context
	command *cmdline.Command
	parsed  map[string]parsedMarker
}

type parsedMarker struct {
	connectWait time.Duration
	err         error
}

func newMarkers(ctx context.Context) markers {
	return markers{ctx, lineCommand(), map[string]parsedMarker{}}
}

func (m markers) parse(job crontab.Job) parsedMarker {
	expect := orDaily(job.Schedule)
	due, _ := expect.OccurrenceAt(time.Now())
	key := fmt.Sprint(job.Flags, due.Interval())
	result, isKnown := m.parsed[key]
	if isKnown {
		return result
	}
	order := cron.Order{Name: job.Name, Flags: job.Flags, Args: []string{"/bin/sh"}}
	result.err = callWithFlags(m.ctx, cmdline.Process{Stdout: io.Discard, Stderr: io.Discard}, m.command, order, func(inv *invocation) error {
		spec, _, err := parseJob(inv, expect)
		if err == nil {
			result.connectWait = spec.ConnectWait
		}
		return err
	})
	m.parsed[key] = result
	return result
}

// connectWait returns how long a start of job may wait for Redis. Without that flag, it is the longest default.
// The default for a frequent job changes with the next interval, and so would the declaration.
func (m markers) connectWait(job crontab.Job) time.Duration {
	if !slices.ContainsFunc(job.Flags, func(word string) bool { return strings.Contains(word, "connect-wait") }) {
		return jobDefaults.connectWait
	}
	return m.parse(job).connectWait
}

// cronHost answers the parser's questions.
func cronHost(inv *invocation, markers markers) crontab.Host {
	zone, _ := schedule.LoadZone("") // the host always has one
	isUser := map[string]bool{}
	return crontab.Host{
		Zone:       zone,
		CheckFlags: func(job crontab.Job) error { return markers.parse(job).err },
		IsUserColumn: func(word string, job crontab.Job) bool {
			if _, isKnown := isUser[word]; !isKnown && !strings.Contains(word, "/") {
				_, err := user.Lookup(word)
				isUser[word] = err == nil
			}
			return isUser[word] && !isInPath(word, cmp.Or(job.Vars.Get("PATH"), inv.Environ.Get("PATH"), "/usr/bin:/bin"))
		},
	}
}

func isInPath(program, path string) bool {
	return slices.ContainsFunc(filepath.SplitList(path), func(dir string) bool {
		_, err := exec.LookPath(cmp.Or(dir, ".") + "/" + program)
		return err == nil
	})
}
