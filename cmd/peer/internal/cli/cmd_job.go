package cli

import (
	"cmp"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/job"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

var jobDefaults = lockDefaults{connectWait: jobs.DefaultConnectWait, ttl: jobs.DefaultTTL, stopTimeout: runner.DefaultStopTimeout}

func jobCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "job",
		Synopsis: "(--expect CRON [--attempts N] | --at-least DURATION [--expect WHEN] | --now) [--at-most DURATION] NAME -- COMMAND ARG...",
		Summary:  "run a scheduled job on only one host",
		Description: `
For the jobs of a crontab, ` + "`peer cron`" + ` is simpler, because it needs no change to their lines.

Start this command from a timer or cron on every host, and pass the schedule in --expect. For
each scheduled time, the first host runs COMMAND, as under ` + "`peer lock`" + `. The others exit with
status 0, and print nothing unless they are on a terminal. They exit with 75 instead if that
run has failed, if another command has the same NAME, or if --expect does not match the
scheduler. If --expect gives an interval below ten minutes, the default of --ttl is half of it,
but at least twice --grace, and that of --connect-wait is at most a third of it.

By default, no host repeats a failed run. With --attempts, the other hosts wait for the outcome,
and one of them retries. COMMAND then finds the number of its attempt in PEER_JOB_ATTEMPT. To
run a job by hand, use --now.

For a job without a cron schedule, pass --at-least instead. Choose a time that is longer than
the difference between the hosts' start times, and shorter than the interval between runs.

COMMAND runs without a shell. Put any pipe, >, && or ; inside $SHELL -c '...', because outside
the quotes it runs on every host. For failed and missed runs, see ` + "`peer help runs`.",
		Examples: `
			# every night; the status warns if it fails, or does not start
			peer job --at-most 6h --expect '0 3 * * *' nightly -- $SHELL -c 'backup'
			# every minute
			peer job --at-most 10m --expect '* * * * *' orders -- ./export.sh
			# if it fails or its host dies, retry it on another host
			peer job --attempts 3 --expect '0 3 * * *' backup -- ./backup.sh
			# by hand, after you have fixed the cause of a failure
			peer job --now backup -- ./backup.sh`,
		ExitCodes:   []int{exit.Unavailable, exit.Timeout, exit.LockLost, exit.Refused, exit.Config, exit.Overran, exit.NotRunnable, exit.NotFound, exit.Signal},
		Page:        "scheduling",
		RunsChild:   true,
		Flags:       jobFlags(),
		AbsentFlags: absentJobFlags(),
		Args:        []cmdline.Arg{{Name: "NAME", Complete: completeLocks}},
		Run:         jobAction(runJob),
	}
}

// jobFlags returns the flags of `peer job`, beginning with those that most jobs need.
func jobFlags() []cmdline.Flag {
	flags := append(lockFlags(jobDefaults),
		cmdline.Flag{Name: "attempts", Kind: cmdline.Int, Usage: "run each scheduled time up to `N` times, until a run succeeds (default 1)"},
		cmdline.Flag{Name: "now", Kind: cmdline.Switch, Usage: "run the job by hand, as soon as its lock is free; this uses up no scheduled time"},
	)
	for _, name := range slices.Backward([]string{"expect", "at-most", "attempts", "now"}) {
		i := slices.IndexFunc(flags, func(f cmdline.Flag) bool { return f.Name == name })
		flags = slices.Concat(flags[i:i+1], flags[:i], flags[i+1:])
	}
	return flags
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
	spec, options, err := parseJob(inv, expect)
	if err != nil {
		return err
	}
	return startJob(inv, spec, options)
}

// parseJob checks the flags and arguments of a job with the schedule expect.
func parseJob(inv *invocation, expect schedule.Schedule) (*runner.Spec, job.Options, error) {
	due, hasTimes := expect.OccurrenceAt(time.Now())
	runsOncePerTime := hasTimes && !inv.IsSet("at-least")
	options, err := jobOptions(inv, runsOncePerTime)
	if err != nil {
		return nil, options, err
	}
	spec, err := parseLockFlags(inv)
	if err != nil {
		return nil, options, err
	}
	if interval := cmp.Or(due.Interval(), expect.Period()); interval > 0 {
		err = fitToInterval(inv, spec, interval)
	}
	return spec, options, err
}

func startJob(inv *invocation, spec *runner.Spec, options job.Options) error {
	isTyped := options.ByHand || output.IsTerminal(inv.Stderr)
	if spec.StartErr != nil && isTyped { // a typo is no failure of the job
		return spec.StartErr
	}
	spec.Role = api.RoleJob
	spec.WaitForever = options.ByHand
	spec.TimeoutExitCode = exit.OK
	options.GoesLast = func() bool { return !options.ByHand && inv.locator.HostGoesLast(inv) }
	return job.Run(inv, inv.locator, spec, options)
}

// jobOptions checks the flags that say which kind of job this is.
func jobOptions(inv *invocation, runsOncePerTime bool) (job.Options, error) {
	o := job.Options{ByHand: inv.Bool("now"), Attempts: 1, HasTTL: inv.IsSet("ttl"), HasGrace: inv.IsSet("grace")}
	if inv.IsSet("attempts") {
		o.Attempts = inv.Int("attempts")
	}
	switch {
	case o.ByHand && slices.ContainsFunc([]string{"expect", "at-least", "attempts"}, inv.IsSet):
		return o, exit.Usagef("--now runs the job once and keeps its schedule, so leave out --expect, --at-least and --attempts")
	case o.ByHand:
	case !runsOncePerTime && inv.Duration("at-least") <= 0:
		return o, exit.Usagef("pass the job's cron schedule, as in --expect '0 3 * * *'. Otherwise --at-least is required, and must be longer than " +
			"the difference between the hosts' start times and shorter than the interval between runs. To run a job by hand, pass --now")
	case o.Attempts < 1:
		return o, exit.Usagef("--attempts %d: want 1 or more", o.Attempts)
	case o.Attempts > 1 && !runsOncePerTime:
		return o, exit.Usagef("--attempts counts the runs of a scheduled time, so pass a cron expression in --expect, and leave out --at-least")
	}
	return o, nil
}

// fitToInterval shortens the defaults of a frequent job, so that neither a dead host's lock nor a start that
// waits for Redis lasts until the next scheduled time.
func fitToInterval(inv *invocation, spec *runner.Spec, interval time.Duration) error {
	if !inv.IsSet("ttl") {
		spec.TTL = min(spec.TTL, max(interval/2, 2*spec.Grace))
	}
	if !inv.IsSet("connect-wait") {
		spec.ConnectWait = min(spec.ConnectWait, interval/3)
	}
	return validateJob(inv, spec)
}
