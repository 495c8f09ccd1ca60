package cli

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/elect"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	healthcheck "github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/lockclient"
)

// maxShards bounds --shards. One host may own all shards and announce each as a service instance,
// and a member can gossip at most this many instances.
const maxShards = 256

// minFailoverAfter is the shortest --failover-after: it leaves time for three probes.
const minFailoverAfter = 3 * healthcheck.MinInterval

func electCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "elect",
		Synopsis: "[--restart] [--service NAME --port PORT] [--check URL] [--shards K | --slots N] NAME -- COMMAND ARG...",
		Summary:  "run COMMAND on exactly one host, or once for each shard",
		Description: `
Start this on every host: COMMAND runs on one of them, the leader. When the leader exits, is
killed, or loses its host or Redis, the next standby takes over. COMMAND is run and stopped
in the same way as under ` + "`peer lock`" + `, and must stay in the foreground. While Redis or the
agent is unavailable, this command waits for it. peer cannot stop work behind docker, ssh or
systemctl; ` + "`peer help locking`" + ` shows what to write instead.

Without --restart it exits with COMMAND's exit code, or with 76 if it loses the lock. With
--restart it stays a candidate, whatever COMMAND's exit code, until peer receives a signal.
Use --restart even under a supervisor, so that peer can notice when COMMAND keeps failing
and let another host lead.

With --shards K each host runs one COMMAND for every shard that it owns. In COMMAND's
environment, PEER_SHARD is the shard number (starting at 0) and PEER_SHARDS is K. With
--service, PEER_PORT is the shard's port. A shard's COMMAND is restarted whenever it exits.

On a drained host, COMMAND runs only if no other host can take over. A leader needs no agent,
except with --service; shards always need one.`,
		Examples: `
			# one scheduler among all hosts
			peer elect --restart scheduler -- /usr/local/bin/scheduler
			# a worker whose jobs take longer than the minute that a planned stop allows
			peer elect --restart --stop-timeout 5m queue -- celery -A app worker
			# show the leader and the standbys
			peer locks -o wide scheduler
			# DNS and peer next point to the leader
			peer elect --restart --service db --port 5432 db -- /usr/local/bin/primary
			# twelve workers, spread over all hosts
			peer elect --shards 12 mail -- /usr/local/bin/worker
			# move a shard whose worker hangs for 30s; shard i listens on port 9000 + i
			peer elect --shards 12 --check http://127.0.0.1:9000/healthz --failover-after 30s mail -- worker`,
		ExitCodes: []int{exit.LockLost, exit.Config, exit.NotRunnable, exit.NotFound, exit.Signal},
		Page:      "leaders",
		RunsChild: true,
		Flags: append(clientFlags(
			cmdline.Flag{Name: "restart", Kind: cmdline.Switch, Usage: "campaign again when COMMAND exits or the lock is lost"},
			cmdline.Flag{Name: "slots", Kind: cmdline.Int, Usage: "run COMMAND on up to `N` hosts at a time"},
			cmdline.Flag{
				Name: "shards", Kind: cmdline.Int,
				Usage: fmt.Sprintf("run COMMAND once for each of `K` shards (at most %d); K must be the same on all hosts", maxShards),
			},
			cmdline.Flag{Name: "yield-on-drain", Kind: cmdline.Switch, Usage: "the default; with --yield-on-drain=false, the leader stays on a drained host"},
			cmdline.Flag{Name: "priority", Kind: cmdline.Int, Usage: "preempt a leader whose priority is lower than `N` (default 0)"},
			cmdline.Flag{Name: "service", Usage: "announce the leader, or each shard, as an instance of the service `NAME`"},
			cmdline.Flag{Name: "port", Kind: cmdline.Int, Usage: "the instance listens on `PORT`; shard i listens on PORT + i"},
			cmdline.Flag{Name: "at", Usage: "the instance listens at `HOST` (default: the agent's own address)"},
			cmdline.Flag{Name: "tag", Kind: cmdline.List, Usage: "add the tag `TAG` to the instance"},
			cmdline.Flag{
				Name: "check", Usage: "check COMMAND's health at `URL`: http(s)://…, tcp://HOST:PORT or grpc://HOST:PORT[/SERVICE]; shard i uses PORT + i",
			},
			cmdline.Flag{
				Name: "check-interval", Kind: cmdline.Duration, Usage: "probe every `DURATION` (default 10s, or a third of --failover-after if that is less)",
			},
			cmdline.Flag{
				Name: "failover-after", Kind: cmdline.Duration,
				Usage: "stop COMMAND and fail over when the check has not passed for `DURATION` (default: never)",
			},
			cmdline.Flag{
				Name: "prefix-output", Kind: cmdline.Switch,
				Usage: "write COMMAND's output in whole lines, prefixed with \"NAME: \" or, for shard i, \"NAME/i: \"; lines are split at 64 KiB",
			},
			cmdline.Flag{Name: "ready-at-start", Kind: cmdline.Switch, Usage: "in a systemd unit with Type=notify, do not wait for COMMAND to send READY=1"},
			cmdline.Flag{
				Name: "ttl", Kind: cmdline.Duration,
				Usage: "a standby takes over from a dead host after `DURATION` (default 15s)", Default: lockclient.DefaultTTL,
			},
			cmdline.Flag{
				Name: "stop-timeout", Kind: cmdline.Duration,
				Usage: "how long COMMAND has to exit before it is killed in a planned stop, such as a drain or handover; may exceed --ttl (default: 1m, but unlimited if you send TERM to a leader's peer elect)",
			},
			stopSignalFlag("in a planned stop"),
			cmdline.Flag{
				Name: "on-hup", NotEmpty: true, Complete: cmdline.FixedCompleter("stop", "forward", "restart"),
				Usage: "the `ACTION` to take on SIGHUP: stop, forward (pass the signal to COMMAND) or restart (restart COMMAND without releasing the lock)",
			},
			cmdline.Flag{Name: "grace", Kind: cmdline.Duration, Usage: "the time from TERM to KILL if the lock is lost or COMMAND hangs (default 5s, or a third of --ttl if that is less)"},
			noHistoryFlag(),
		), settingFlags("redis.url", "redis.wait_replicas")...),
		Args: []cmdline.Arg{{Name: "NAME", Complete: completeLocks}},
		Run:  jobAction(runElect),
	}
}

func runElect(inv *invocation) error {
	job, err := newLockJob(inv)
	if err != nil {
		return err
	}
	if job.StartErr != nil {
		return job.StartErr
	}
	opts := elect.Options{Restart: inv.Bool("restart"), Shards: inv.Int("shards")}
	opts.IgnoresDrain = inv.IsSet("yield-on-drain") && !inv.Bool("yield-on-drain")
	opts.Priority = inv.Int("priority")
	opts.PrefixOutput = inv.Bool("prefix-output")
	opts.OnHUP = runner.HUPAction(inv.Flag("on-hup"))
	job.StopTimeout = inv.Duration("stop-timeout")
	job.StopSignal, err = stopSignalOf(inv)
	if err != nil {
		return err
	}
	opts.ReadyAtStart = inv.Bool("ready-at-start")
	port := inv.Int("port")
	lastPort := port + max(opts.Shards, 1) - 1
	switch {
	case inv.IsSet("shards") && (opts.Shards < 1 || opts.Shards > maxShards):
		return exit.Usagef("--shards %d: want 1 to %d, because each shard is a process; the Go package agent/shard allows %d",
			opts.Shards, maxShards, api.MaxShards)
	case job.Slots > 0 && (opts.Shards > 0 || inv.IsSet("service")):
		return exit.Usagef("--slots does not go with --shards or --service, which have one owner each: for several instances use --shards alone")
	case opts.IgnoresDrain && (opts.Shards > 0 || inv.IsSet("service")):
		return exit.Usagef("--yield-on-drain=false does not go with --shards or --service, which always leave a drained host: leave it out")
	case inv.IsSet("stop-timeout") && job.StopTimeout < minGrace:
		return exit.Usagef("--stop-timeout %v: want %v or more", job.StopTimeout, minGrace)
	case !slices.Contains([]runner.HUPAction{"", runner.HUPStop, runner.HUPForward, runner.HUPRestart}, opts.OnHUP):
		return exit.Usagef("--on-hup %q: want stop, forward or restart", opts.OnHUP)
	case opts.Priority < 0:
		return exit.Usagef("--priority %d: want 0 or more; the candidate with the highest priority leads", opts.Priority)
	case inv.IsSet("priority") && (opts.Shards > 0 || job.Slots > 0):
		return exit.Usagef("--priority does not go with --shards or --slots: it chooses one leader")
	case !inv.IsSet("service") && (inv.IsSet("port") || inv.IsSet("tag")):
		return exit.Usagef("--port and --tag go with --service NAME")
	case !inv.IsSet("service") && inv.IsSet("at"):
		return exit.Usagef("--at goes with --service NAME")
	case !inv.IsSet("service"): // no service to announce
	case port < 1 || port > math.MaxUint16:
		return exit.Usagef("--service needs --port, from 1 to %d", math.MaxUint16)
	case lastPort > math.MaxUint16:
		return exit.Usagef("%d shards from --port %d would end at %d: want a port up to %d", opts.Shards, port, lastPort, math.MaxUint16-opts.Shards+1)
	default:
		opts.Service = &api.ElectedService{Name: inv.Flag("service"), Addr: inv.Flag("at"), Port: port, Tags: inv.List("tag"), Check: inv.Flag("check")}
	}
	if opts.Check, err = commandHealthCheck(inv, opts.Shards); err != nil {
		return err
	}
	setsInterval := inv.IsSet("check-interval") || inv.IsSet("failover-after")
	if opts.Service != nil && setsInterval {
		interval := elector.CheckInterval(inv.Duration("check-interval"), inv.Duration("failover-after"))
		opts.Service.CheckIntervalMS = interval.Milliseconds()
	}
	err = elect.Run(inv, inv.locator, job, opts)
	if exitErr, ok := errors.AsType[*exit.Error](err); ok && exitErr.Signal == syscall.SIGHUP && opts.OnHUP == "" {
		inv.Note("stopping on SIGHUP; to reload instead, use --on-hup forward or --on-hup restart")
	}
	return err
}

// commandHealthCheck validates the flags of the health check. It returns the check that this
// process runs against its child process (COMMAND), or nil without --check. With --service the
// agent runs the check, so the result is also nil unless a failover or a restart on SIGHUP needs
// the check's results here.
func commandHealthCheck(inv *invocation, shards int) (*elector.Check, error) {
	interval := inv.Duration("check-interval")
	failAfter := inv.Duration("failover-after")
	hasCheck := inv.Flag("check") != ""
	intervalFits := interval >= healthcheck.MinInterval && interval <= healthcheck.MaxInterval
	switch {
	case !hasCheck && inv.IsSet("failover-after"):
		return nil, exit.Usagef("--failover-after needs --check URL, which tells whether COMMAND is healthy")
	case !hasCheck && inv.IsSet("check-interval"):
		return nil, exit.Usagef("--check-interval needs --check URL")
	case !hasCheck:
		return nil, nil
	case inv.IsSet("check-interval") && !intervalFits:
		return nil, exit.Usagef("--check-interval %v: want %v to %v", interval, healthcheck.MinInterval, healthcheck.MaxInterval)
	case inv.IsSet("failover-after") && failAfter < minFailoverAfter:
		return nil, exit.Usagef("--failover-after %v: want %v or more; leave it out for no failover", failAfter, minFailoverAfter)
	case failAfter > 0 && interval >= failAfter:
		return nil, exit.Usagef("--check-interval %v: want less than --failover-after, which is %v, or a healthy COMMAND would be stopped between two probes",
			interval, failAfter)
	}
	target, err := healthcheck.ParseWorkerURL(inv.Flag("check"), shards)
	if err != nil {
		return nil, exit.Usagef("--%v", err)
	}
	restarts := runner.HUPAction(inv.Flag("on-hup")) == runner.HUPRestart
	if inv.IsSet("service") && failAfter == 0 && !restarts {
		return nil, nil
	}
	interval = elector.CheckInterval(interval, failAfter)
	probe := func(ctx context.Context, shard int) error {
		spec := target.Spec(shard)
		spec.Interval = interval // bounds the timeout
		return healthcheck.Probe(ctx, spec)
	}
	return &elector.Check{Probe: probe, Interval: interval, FailAfter: failAfter}, nil
}
