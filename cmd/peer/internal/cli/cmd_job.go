package cli

import (
	"context"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/retry"
)

var jobDefaults = lockDefaults{connectWait: lockinfo.JobConnectWait, ttl: lockinfo.JobTTL, stopTimeout: runner.DefaultStopTimeout}

// maxHeadStart is how long a job on a drained host lets the other hosts go first.
const maxHeadStart = 10 * time.Second

func jobCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "job",
		Synopsis: "(--expect CRON | --at-least DURATION [--expect WHEN]) [--at-most DURATION] NAME -- COMMAND ARG...",
		Summary:  "run a scheduled job on only one host",
		Description: `
Start this command from cron or a timer on every host, and pass the schedule in --expect. For
each scheduled time, the first host runs COMMAND, as under ` + "`peer lock`" + `. The others exit with
status 0, and print nothing unless they are on a terminal. They exit with 75 instead if that
run has failed, or if another job on this host has the same NAME. No host repeats a failed
run; to run a job by hand, use ` + "`peer lock NAME`" + `. For an interval below ten minutes, the
defaults of --ttl and --connect-wait are at most a half and a third of it.

For a job without a cron schedule, pass --at-least instead. Choose a time that is longer than
the difference between the hosts' start times, and shorter than the interval between runs.

COMMAND runs without a shell. Put any pipe, >, && or ; inside sh -c '...', because outside the
quotes it runs on every host. For failed and missed runs, see ` + "`peer help runs`.",
		Examples: `
			# every night; the status warns if it fails, or does not start
			peer job --at-most 6h --expect '0 3 * * *' nightly -- sh -c 'backup'
			# every minute
			peer job --at-most 10m --expect '* * * * *' orders -- ./export.sh`,
		ExitCodes:   []int{exit.Unavailable, exit.Timeout, exit.LockLost, exit.Refused, exit.Config, exit.Overran, exit.NotRunnable, exit.NotFound, exit.Signal},
		Group:       groupLock,
		Page:        "cron",
		RunsChild:   true,
		Flags:       lockFlags(jobDefaults),
		AbsentFlags: absentJobFlags(),
		Args:        []cmdline.Arg{{Name: "NAME", Complete: completeLocks}},
		Run:         jobAction(runJob),
	}
}

// absentJobFlags has the advice for a user who converts a line with `peer lock`.
func absentJobFlags() map[string]string {
	advice := map[string]string{}
	for _, f := range contentionFlags() {
		advice[f.Name] = "leave it out, because a job is always skipped if its lock is taken, or use `peer lock`"
	}
	return advice
}

func runJob(inv *invocation) error {
	expect, err := scheduleOf(inv)
	if err != nil {
		return err
	}
	due, hasTimes := expect.OccurrenceAt(time.Now())
	runsOncePerTime := hasTimes && !inv.IsSet("at-least")
	if !runsOncePerTime && inv.Duration("at-least") <= 0 {
		return exit.Usagef("pass the job's cron schedule, as in --expect '0 3 * * *'. Otherwise --at-least is required, and must be longer than " +
			"the difference between the hosts' start times and shorter than the interval between runs. To run a job by hand, use `peer lock`")
	}
	job, err := parseLockFlags(inv)
	if err != nil {
		return err
	}
	job.IsJob = true
	job.WaitForever = false
	job.TimeoutExitCode = exit.OK
	headStart := job.MinHold / 3
	if runsOncePerTime {
		if err := fitToInterval(inv, job, due.Interval()); err != nil {
			return err
		}
		headStart = due.Interval() / 6
	}
	if inv.locator.HostIsDrained(inv) && !retry.Sleep(inv, min(headStart, maxHeadStart)) {
		return context.Cause(inv)
	}
	return runner.Lock(inv, inv.locator, job)
}

// fitToInterval shortens the defaults of a frequent job, so that neither a dead host's lock nor a start that
// waits for Redis lasts until the next scheduled time.
func fitToInterval(inv *invocation, job *runner.Spec, interval time.Duration) error {
	if !inv.IsSet("ttl") {
		job.TTL = min(job.TTL, interval/2)
	}
	if !inv.IsSet("connect-wait") {
		job.ConnectWait = min(job.ConnectWait, interval/3)
	}
	return validateJob(inv, job)
}
