package cli

import (
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/lockinfo"
)

var jobDefaults = lockDefaults{connectWait: lockinfo.JobConnectWait, ttl: lockinfo.JobTTL, stopTimeout: runner.DefaultStopTimeout}

func jobCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "job",
		Synopsis: "--at-least DURATION [--at-most DURATION] [--expect WHEN] NAME -- COMMAND ARG...",
		Summary:  "run a scheduled job on only one host",
		Description: `
Start this command from cron or a timer on every host. The first host to get the lock NAME
runs COMMAND, as under ` + "`peer lock`" + `. The others exit with status 0, and print nothing unless
they are on a terminal.

Give each job its own NAME. All users share the names, so a second job with the same NAME is
skipped as if it had already run.

--at-least is required. Choose a time that is longer than the difference between the hosts'
start times, and shorter than the interval between runs. A retry within that time is skipped
with status 0, even after a failure. To repeat a run that has finished, first free its lock
with ` + "`peer unlock --force NAME`" + `.

COMMAND runs without a shell. Put any pipe, >, && or ; inside sh -c '...', because outside the
quotes it runs on every host. For failed and missed runs, see ` + "`peer help runs`.",
		Examples: `
			# every night; the status warns if it fails, or has not started again after 26 hours
			peer job --at-least 10m --at-most 6h --expect 26h nightly -- sh -c 'backup'
			# every minute
			peer job --at-least 30s --ttl 1m --connect-wait 20s --at-most 10m orders -- ./export.sh`,
		ExitCodes:   []int{exit.Unavailable, exit.LockLost, exit.Refused, exit.Config, exit.Overran, exit.NotRunnable, exit.NotFound, exit.Signal},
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
	if inv.Duration("at-least") <= 0 {
		return exit.Usagef("--at-least is required, and must be more than 0: choose a time that is longer than the difference between " +
			"the hosts' start times and shorter than the interval between runs, such as 10m for an hourly or nightly job")
	}
	job, err := parseLockFlags(inv)
	if err != nil {
		return err
	}
	job.WaitForever = false
	job.TimeoutExitCode = exit.OK
	return runner.Lock(inv, inv.locator, job)
}
