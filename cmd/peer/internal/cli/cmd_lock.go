package cli

import (
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/lockclient"
)

func lockCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "lock",
		Synopsis: "[--slots N | --shared] [--wait DURATION] [--connect-wait DURATION] [--ttl DURATION] [--grace DURATION] [--at-least DURATION] [--at-most DURATION] [--expect WHEN] [--exit-on-timeout CODE] NAME -- COMMAND ARG...",
		Summary:  "run COMMAND while holding a lock",
		Description: `
Waits for the lock NAME in Redis, runs COMMAND while it holds the lock, releases the lock, and
exits with the exit code of COMMAND. Waiters get the lock in the order in which they asked.

COMMAND runs without a shell. PEER_LOCK_NAME is the name of the lock, and PEER_LOCK_FENCE is
the fencing token, a number that increases each time the lock is granted. Signals are
forwarded to COMMAND. If the lock cannot be renewed, or peer is killed, COMMAND and its
descendants are stopped before another process can get the lock. peer cannot stop work behind
docker, ssh, systemctl or psql; ` + "`peer help locking`" + ` shows what to write instead.
After COMMAND has exited, its background processes have a minute to finish, or the run fails.

If you can read the Redis settings, peer connects to Redis directly. Otherwise this host's
agent holds the lock for you. For scheduled jobs, use ` + "`peer job`.",
		Examples: `
			# one deployment at a time, first come, first served
			peer lock deploy -- ./deploy.sh production
			# at most three imports at a time, across all hosts
			peer lock --slots 3 import -- ./import.sh
			# stop a command that hangs, so that it cannot keep the lock for ever
			peer lock --at-most 1h export -- ./export.sh
			# a shell command that uses the fencing token
			peer lock report -- sh -c 'make report && upload --fence "$PEER_LOCK_FENCE"'`,
		ExitCodes: []int{exit.Unavailable, exit.Timeout, exit.LockLost, exit.Refused, exit.Config, exit.Overran, exit.NotRunnable, exit.NotFound, exit.Signal},
		Page:      "locking",
		RunsChild: true,
		Flags:     append(contentionFlags(), lockFlags(lockDefaults{ttl: lockclient.DefaultTTL})...),
		Args:      []cmdline.Arg{{Name: "NAME", Complete: completeLocks}},
		Run:       jobAction(runLock),
	}
}

// contentionFlags returns the flags that decide what `peer lock` does if the lock is taken.
func contentionFlags() []cmdline.Flag {
	return []cmdline.Flag{
		{Name: "slots", Kind: cmdline.Int, Usage: "at most `N` processes hold the lock at a time"},
		{Name: "shared", Kind: cmdline.Switch, Usage: "hold the lock together with any number of other readers"},
		{Name: "wait", Kind: cmdline.Duration, Usage: "give up after `DURATION` (default: never); 0 means do not wait"},
		{Name: "exit-on-timeout", Kind: cmdline.Int, Usage: "exit with `CODE` when the lock is not obtained in time (default 75)", Default: exit.Timeout},
	}
}

// lockDefaults has the defaults in which `peer lock` and `peer job` differ.
type lockDefaults struct{ connectWait, ttl, stopTimeout time.Duration }

// lockFlags returns the flags that `peer lock` and `peer job` share.
func lockFlags(defaults lockDefaults) []cmdline.Flag {
	stopTimeoutUsage := "the time from TERM to KILL at --at-most, or when peer gets TERM"
	stopSignalWhen := "at --at-most, or when peer gets TERM"
	if defaults.stopTimeout == 0 {
		stopSignalWhen += " and has a --stop-timeout"
		stopTimeoutUsage += " (default: 1m at --at-most, and TERM is only forwarded)"
	}
	return append(clientFlags(
		cmdline.Flag{Name: "at-least", Kind: cmdline.Duration, Usage: "keep the lock for at least `DURATION`, even if COMMAND ends earlier"},
		cmdline.Flag{Name: "at-most", Kind: cmdline.Duration, Usage: "if COMMAND runs for `DURATION`, stop it and all its processes, and exit with 124"},
		cmdline.Flag{Name: "expect", Usage: "the next run is due by `WHEN`: a duration, a cron expression, or never"},
		withDefault(defaults.connectWait, connectWaitFlag()),
		withDefault(defaults.ttl, cmdline.Flag{Name: "ttl", Kind: cmdline.Duration, Usage: "if this host dies, the lock expires within `DURATION`"}),
		withDefault(defaults.stopTimeout, cmdline.Flag{Name: "stop-timeout", Kind: cmdline.Duration, Usage: stopTimeoutUsage}),
		stopSignalFlag(stopSignalWhen),
		cmdline.Flag{
			Name: "grace", Kind: cmdline.Duration,
			Usage: "the time from TERM to KILL if the lock is lost, and for leftover processes (default 5s, or a third of --ttl if that is less)",
		},
		noHistoryFlag(),
	), settingFlags("redis.url", "redis.wait_replicas")...)
}

// withDefault gives f the default d, unless d is 0, and mentions it in the help.
func withDefault(d time.Duration, f cmdline.Flag) cmdline.Flag {
	if d != 0 {
		f.Default = d
		f.Usage += " (default " + strings.Replace(d.String(), "m0s", "m", 1) + ")"
	}
	return f
}

func runLock(inv *invocation) error {
	job, err := parseLockFlags(inv)
	if err != nil {
		return err
	}
	if job.StartErr != nil { // a typo is reported before the wait for the lock
		return job.StartErr
	}
	job.AwaitsAgent = job.WaitForever && !inv.IsSet("connect-wait")
	job.OnlyExcludes = !inv.IsSet("expect") && job.MinHold == 0
	if !job.OnlyExcludes {
		job.Role = api.RoleJob
	}
	return runner.Lock(inv, inv.locator, job)
}

// parseLockFlags returns the validated job of `peer lock` or `peer job`.
func parseLockFlags(inv *invocation) (*runner.Spec, error) {
	began := time.Now()
	for _, name := range []string{"at-most", "stop-timeout"} {
		if inv.IsSet(name) && inv.Duration(name) <= 0 {
			return nil, exit.Usagef("--%s %v: want more than 0, or leave the flag out", name, inv.Duration(name))
		}
	}
	job, err := newLockJob(inv)
	if err != nil {
		return nil, err
	}
	job.Began = began
	job.MaxRun = inv.Duration("at-most")
	job.StopTimeout = inv.Duration("stop-timeout")
	job.StopSignal, err = stopSignalOf(inv)
	if err != nil {
		return nil, err
	}
	hasPlannedStop := job.MaxRun > 0 || job.StopTimeout > 0
	if job.StopSignal != "" && !hasPlannedStop {
		return nil, exit.Usagef("--stop-signal needs --at-most or --stop-timeout, because peer lock otherwise only forwards the signals that it gets")
	}
	job.Expect, err = scheduleOf(inv)
	return job, err
}

// scheduleOf returns the value of --expect.
func scheduleOf(inv *invocation) (schedule.Schedule, error) {
	if !inv.IsSet("expect") {
		return schedule.Schedule{}, nil
	}
	s, err := schedule.Parse(inv.Flag("expect"))
	if err != nil {
		return s, exit.Usagef("--expect %q: %v", inv.Flag("expect"), err)
	}
	return s, nil
}
