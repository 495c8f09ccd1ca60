package cli

import (
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/internal/schedule"
	"github.com/peerhq/peer/lockclient"
)

func lockCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "lock",
		Synopsis: "[--slots N | --shared] [--wait DURATION] [--connect-wait DURATION] [--ttl DURATION] [--grace DURATION] [--at-least DURATION] [--expect WHEN] [--exit-on-timeout CODE] NAME -- COMMAND ARG...",
		Summary:  "run COMMAND while holding a lock",
		Description: `
Waits for the lock NAME in Redis, runs COMMAND while it holds the lock, releases the lock, and
exits with the exit code of COMMAND. Waiters get the lock in the order in which they asked.

COMMAND runs without a shell. PEER_LOCK_NAME is the name of the lock, and PEER_LOCK_FENCE is
the fencing token, a number that increases each time the lock is granted. Signals are
forwarded to COMMAND. If the lock cannot be renewed, or peer is killed, COMMAND and its
descendants are stopped before another process can get the lock. peer cannot stop work behind
docker, ssh, systemctl or psql; ` + "`peer help locking`" + ` shows what to write instead.

If you can read the Redis settings, peer connects to Redis directly. Otherwise this host's
agent holds the lock for you. For scheduled jobs, see ` + "`peer help cron`.",
		Examples: `
			# one deployment at a time, first come, first served
			peer lock deploy -- ./deploy.sh production
			# at most three imports at a time, across all hosts
			peer lock --slots 3 import -- ./import.sh
			# on one line in the crontab of every host: one runs it, the others exit with 0 at once
			peer lock --wait 0 --connect-wait 2m --ttl 5m --exit-on-timeout 0 --at-least 10m nightly -- \
			timeout -k 1m 6h backup
			# the status warns if this job fails, or has not started again after 26 hours
			peer lock --expect 26h export -- ./export.sh
			# a shell command that uses the fencing token
			peer lock report -- sh -c 'make report && upload --fence "$PEER_LOCK_FENCE"'`,
		ExitCodes: []int{exit.Unavailable, exit.Timeout, exit.LockLost, exit.Refused, exit.Config, exit.NotRunnable, exit.NotFound, exit.Signal},
		Group:     groupLock,
		Page:      "locking",
		RunsChild: true,
		Flags: append(clientFlags(
			cmdline.Flag{Name: "slots", Kind: cmdline.Int, Usage: "at most `N` processes hold the lock at a time"},
			cmdline.Flag{Name: "shared", Kind: cmdline.Switch, Usage: "hold the lock together with any number of other readers"},
			cmdline.Flag{Name: "wait", Kind: cmdline.Duration, Usage: "give up after `DURATION` (default: never); 0 means do not wait"},
			connectWaitFlag(),
			cmdline.Flag{
				Name: "ttl", Kind: cmdline.Duration,
				Usage: "if this host dies, the lock expires within `DURATION` (default 15s)", Default: lockclient.DefaultTTL,
			},
			cmdline.Flag{Name: "grace", Kind: cmdline.Duration, Usage: "the time from TERM to KILL (default 5s, or a third of --ttl if that is less)"},
			cmdline.Flag{Name: "at-least", Kind: cmdline.Duration, Usage: "keep the lock for at least `DURATION`, even if COMMAND ends earlier"},
			cmdline.Flag{Name: "expect", Usage: "the next run is due by `WHEN`: a duration, a cron expression, or never"},
			cmdline.Flag{
				Name: "exit-on-timeout", Kind: cmdline.Int, Usage: "exit with `CODE` when the lock is not obtained in time (default 75)", Default: exit.Timeout,
			},
			noHistoryFlag(),
		), settingFlags("redis.url", "redis.wait_replicas")...),
		Args: []cmdline.Arg{{Name: "NAME", Complete: completeLocks}},
		Run:  jobAction(runLock),
	}
}

func runLock(inv *invocation) error {
	began := time.Now()
	job, err := newLockJob(inv)
	if err != nil {
		return err
	}
	if job.Expect, err = scheduleOf(inv); err != nil {
		return err
	}
	job.Began = began
	return runner.Lock(inv, inv.locator, job)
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
