package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/cron"
	"github.com/peerhq/peer/cmd/peer/internal/crontab"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/spell"
)

func cronCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "cron",
		Synopsis: "FILE | --check [FILE] | --now NAME [FILE]",
		Summary:  "run each job of a crontab on only one host",
		Description: `
FILE is a user's crontab, in which a marker names each job:

    SHELL=/bin/bash
    # peer: backup --at-most 6h --attempts 2
    0 3 * * * pg_dump shop >/backup/shop-$(date +\%F)

Start this command every minute, from that user's own crontab on every host. It starts the jobs
that are due, and waits for them. Each job runs on one host, as under ` + "`peer job`" + `, and its output
begins with its name. A marker takes these flags of that command: --at-most, --attempts,
--connect-wait, --ttl, --stop-timeout, --stop-signal and --grace.

A line with a mistake does not run, nor do the jobs below a variable with a mistake. The exit
status is that of the first job that has not succeeded, or else 78 if FILE has a mistake. The last
lines of a failed run also go to syslog, with the tag peer-cron.

With --check and --now, the default of FILE is ` + declared.DefaultPath + ".",
		Examples: `
			# in the crontab of the jobs' user, on every host, every minute
			peer cron /etc/peer/jobs.cron
			# after an edit: are there mistakes, and when does each job run?
			peer cron --check
			# by hand, after you have fixed the cause of a failure
			peer cron --now backup`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Timeout, exit.LockLost, exit.Refused, exit.Config, exit.Overran, exit.NotRunnable, exit.NotFound, exit.Signal},
		Page:      "cron",
		Flags: append([]cmdline.Flag{
			{Name: "check", Kind: cmdline.Switch, Usage: "run nothing, and print the mistakes in FILE, or else its jobs; this needs no agent"},
			{Name: "now", Usage: "run the job `NAME` by hand, as soon as its lock is free", NotEmpty: true, Complete: completeLocks},
		}, cronConnectionFlags()...),
		Args: []cmdline.Arg{{Name: "FILE", Kind: cmdline.Path, Optional: true}},
		Run:  action(runCron),
	}
}

// cronConnectionFlags returns the flags that `peer cron` passes on to every job.
func cronConnectionFlags() []cmdline.Flag { return append(clientFlags(), settingFlags("redis.url")...) }

func runCron(inv *invocation) error {
	minute := time.Now().Truncate(time.Minute)
	path := declared.DefaultPath
	switch {
	case inv.Bool("check") && inv.IsSet("now"):
		return exit.Usagef("--check runs nothing, so it does not go with --now")
	case len(inv.Args) > 0:
		path = inv.Args[0]
	case !inv.Bool("check") && !inv.IsSet("now"):
		return exit.Usagef("FILE is missing; only --check and --now have a default")
	}
	if inv.Bool("check") {
		return checkCrontab(inv, path, crontab.Check(path, cronHost(inv, newMarkers(inv))))
	}
	if err := runner.CheckSystem(inv.Name); err != nil {
		return err
	}
	if inv.IsSet("now") {
		return rerunLine(inv, path, crontab.Read(path, cronHost(inv, newMarkers(inv))))
	}
	call := &cron.Call{Path: path, Environ: inv.Environ, IsTyped: output.IsTerminal(inv.Stderr)}
	return call.Run(minute, func(minute time.Time) error { return runDueLines(inv, call, minute) })
}

func checkCrontab(inv *invocation, path string, file crontab.File) error {
	if len(file.Mistakes) > 0 {
		for _, m := range file.Mistakes {
			fmt.Fprintln(inv.Stdout, output.Cell(m.In(path)))
		}
		return exit.WithCode(exit.Config, nil)
	}
	now := time.Now()
	var table output.Table
	table.SetHeader("NAME", "LINE", "SCHEDULE", "NEXT RUN")
	for _, job := range file.Jobs {
		next := "never"
		if at := job.Schedule.NextStart(now); !at.IsZero() {
			next = describe.DueTime(at, now) + at.Format(" MST")
		}
		table.Add(output.Plain, job.Name, strconv.Itoa(job.Line), job.Schedule.Cron(), next)
	}
	err := table.Write(inv.Stdout, inv.UseColour(inv.Stdout))
	if len(file.Jobs) == 0 {
		inv.Note("%s has no jobs", path)
	}
	for _, advice := range file.Advice {
		inv.Note("advice: %s", advice.In(path))
	}
	return err
}

func runDueLines(inv *invocation, call *cron.Call, minute time.Time) error {
	path := call.Path
	isTyped := call.IsTyped
	markers := newMarkers(inv)
	file := crontab.Read(path, cronHost(inv, markers))
	if isTyped || cron.ShouldMail(path, file.Mistakes, minute) {
		for _, m := range file.Mistakes {
			inv.Note("%s", m.In(path))
		}
	}
	var orders []cron.Order
	for _, job := range file.Jobs {
		if job.Schedule.StartsAt(minute) {
			orders = append(orders, inv.orderFor(job, path, file.Version, minute))
		}
	}
	if len(orders) == 0 && isTyped {
		inv.Note("no job is due in this minute; %s shows when they are", hint.Command("peer cron --check %s", path))
	}
	declareErr := make(chan error, 1) // the jobs do not wait for the declaration
	go func() { declareErr <- cron.Declare(inv, inv.locator.Quiet(), path, file, markers.connectWait) }()
	err := call.RunJobs(orders)
	if err := <-declareErr; err != nil && isTyped {
		inv.Note("failed to tell the cluster about the jobs, so new ones are not watched yet: %v", err)
	}
	if len(file.Mistakes) > 0 {
		return cmp.Or(err, exit.WithCode(exit.Config, nil))
	}
	return err
}

// rerunLine runs the job that --now names. It does so in this process, so that the job has the terminal.
func rerunLine(inv *invocation, path string, file crontab.File) error {
	name := inv.Flag("now")
	var names []string
	for _, job := range file.Jobs {
		if job.Name == name {
			if other := cron.OtherUser(inv, inv.locator.Quiet(), name); other != "" {
				return exit.WithCode(exit.Refused, fmt.Errorf("cron: this host runs %s as the user %s, who might be unable to change the files "+
					"that you leave; run `%s %s`", output.Cell(name), output.Cell(other), hint.Line("sudo -Hu %v", other), cron.RerunLine(name, path)))
			}
			p := cmdline.Process{Stdout: inv.Stdout, Stderr: inv.Stderr, Environ: inv.Environ}
			order := inv.orderFor(job, path, file.Version, time.Time{})
			return runOrder(inv, p, order, runner.Streams{}, order.EndRunByHand)
		}
		names = append(names, job.Name)
	}
	if i := slices.IndexFunc(file.Mistakes, func(m crontab.Mistake) bool { return m.Job == name || m.Line == 0 }); i >= 0 {
		return exit.WithCode(exit.Config, errors.New("cron: "+file.Mistakes[i].In(path)))
	}
	advice := hint.Command("peer cron --check %s", path) + " lists its jobs"
	if near := spell.Nearest(name, names); near != "" {
		advice = fmt.Sprintf("did you mean %q?", near)
	}
	return exit.WithCode(exit.Negative, fmt.Errorf("cron: %s has no job named %q; %s", path, name, advice))
}

// orderFor returns the start of job at the time due, with the flags that say where its lock is.
func (inv *invocation) orderFor(job crontab.Job, path string, version crontab.Version, due time.Time) cron.Order {
	var flags []string
	for _, f := range cronConnectionFlags() {
		if inv.IsSet(f.Name) {
			flags = append(flags, "--"+f.Name+"="+inv.Flag(f.Name))
		}
	}
	job.Flags = append(flags, job.Flags...)
	return cron.OrderFor(job, path, version, inv.Environ, due)
}
