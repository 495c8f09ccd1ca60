package cli

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/watch"
	"github.com/peerhq/peer/lockclient"
)

func watchCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "watch",
		Synopsis:      "[--lock NAME [--slots N] [--no-history]] [--splay DURATION] [--tag TAG] [--all] [--once] [--reply] [--attempts N] [--addr ADDR] (SERVICE | --members | --event NAME) -- COMMAND ARG...",
		ShortSynopsis: "(SERVICE | --members | --event NAME) -- COMMAND ARG...",
		Summary:       "run COMMAND when a service or the members change, or on events",
		Description: `
Runs COMMAND at startup, and again whenever the healthy instances of SERVICE change. COMMAND
reads them from its standard input, as JSON in the format of GET /v1/services/{name}.
PEER_WATCH_SERVICE is the name, and PEER_WATCH_LIVE the number of instances in rotation.
If only slow instances are left, they count as in rotation.
With --members it gets the members instead, in the format of GET /v1/members.

With --event NAME it runs COMMAND for each such event from ` + "`peer event`" + `, one at a time.
COMMAND reads the payload from standard input, and its environment includes PEER_EVENT_ID,
PEER_EVENT_NAME and PEER_EVENT_FROM.

A COMMAND that fails is run again after a pause. With --lock NAME each run holds that lock,
as under ` + "`peer lock`" + `. If COMMAND fails for an event, the lock is kept until the next attempt,
so a bad release stops at the first host. To let other hosts go first, exit with status 75.
SIGINT, SIGTERM and SIGHUP are forwarded to a running COMMAND, and end the watch.`,
		Examples: `
			# write nginx's upstreams, and reload; copy the script from cmd/peer/examples/nginx
			peer watch web -- ./reload-nginx /etc/nginx/conf.d/web.conf
			# rebuild a cache after each change, one host at a time; this needs Redis
			peer watch --lock cache --splay 5s web -- ./rebuild-cache
			# restart the whole fleet, one host at a time, with: peer event restart-web
			# The next host starts when the script succeeds. Copy it from cmd/peer/examples/rolling-restart.
			peer watch --event restart-web --lock restart-web -- ./restart-web
			# what would COMMAND get?
			peer watch --once web -- cat
			# keep a file of addresses up to date
			peer watch web -- sh -c 'jq -r ".instances[].addr" >web.new && mv web.new web.list'`,
		ExitCodes:     []int{exit.Unavailable, exit.LockLost, exit.Refused, exit.Config, exit.NotRunnable, exit.NotFound, exit.Signal},
		ChildExitHelp: "with --once, COMMAND's exit code",
		Page:          "discovery",
		RunsChild:     true,
		Flags: append(clientFlags(
			cmdline.Flag{Name: "members", Kind: cmdline.Switch, Usage: "watch the members of the cluster"},
			cmdline.Flag{Name: "event", Kind: cmdline.List, Usage: "run COMMAND for each event called `NAME`"},
			cmdline.Flag{Name: "attempts", Kind: cmdline.Int, Usage: "with --event: give up on an event after COMMAND has failed `N` times (default: never)"},
			cmdline.Flag{Name: "reply", Kind: cmdline.Switch, Usage: "with --event: send COMMAND's output to a waiting sender"},
			cmdline.Flag{Name: "lock", Usage: "hold the lock `NAME` while COMMAND runs", Complete: completeLocks},
			cmdline.Flag{Name: "slots", Kind: cmdline.Int, Usage: "with --lock: at most `N` hosts run COMMAND at a time"},
			cmdline.Flag{Name: "splay", Kind: cmdline.Duration, Usage: "wait a random time of up to `DURATION` before each run except the first"},
			cmdline.Flag{Name: "tag", Usage: "only instances of SERVICE with the tag `TAG`"},
			cmdline.Flag{Name: "all", Kind: cmdline.Switch, Usage: "include instances that are out of rotation"},
			cmdline.Flag{Name: "once", Kind: cmdline.Switch, Usage: "run COMMAND once, with the current instances, and exit with its exit code"},
			connectWaitFlag(),
			cmdline.Flag{
				Name: "ttl", Kind: cmdline.Duration,
				Usage: "with --lock: if this host dies, the lock expires within `DURATION` (default 15s, or 5m with --event)", Default: lockclient.DefaultTTL,
			},
			cmdline.Flag{
				Name: "grace", Kind: cmdline.Duration, Usage: "the time from TERM to KILL (default 5s, or with --lock a third of --ttl if that is less)",
			},
			noHistoryFlag(),
		), settingFlags("redis.url")...),
		Args: []cmdline.Arg{{Name: "SERVICE", Complete: completeServices}},
		Run:  jobAction(runWatch),
	}
}

// rolloutTTL is the default --ttl with --event. Only the lock keeps a rollout stopped at a failed host, so it must outlast
// an outage of Redis.
const rolloutTTL = 5 * time.Minute

// eventNamePattern matches the event names that an agent accepts. No event with any other name can
// be sent, so watching for one would wait for ever.
var eventNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

func runWatch(inv *invocation) error {
	job := newJob(inv)
	job.Name = inv.Flag("lock")
	job.TimeoutExitCode = exit.Timeout
	if inv.IsSet("event") && !inv.IsSet("ttl") {
		job.TTL = rolloutTTL
	}
	opts := watch.Options{
		Members: inv.Bool("members"), Splay: inv.Duration("splay"), Once: inv.Bool("once"), Reply: inv.Bool("reply"),
		Query:  api.ServicesQuery{Eligible: !inv.Bool("all"), Tag: inv.Flag("tag")},
		Events: slices.Compact(slices.Sorted(slices.Values(inv.List("event")))), Attempts: inv.Int("attempts"),
	}
	// With --members or --event there is no SERVICE argument. splitAtDashes expects exactly one
	// argument before `--`, so insert a placeholder.
	argName := "SERVICE"
	argPhrase := "the SERVICE"
	switch {
	case opts.Members && inv.IsSet("event"):
		return exit.Usagef("--members and --event do not go together: run a separate `peer watch` for each")
	case opts.Members:
		argName = "--members"
		argPhrase = "--members"
		inv.Args = slices.Insert(inv.Args, 0, argName)
	case inv.IsSet("event"):
		argName = "--event"
		argPhrase = "--event"
		inv.Args = slices.Insert(inv.Args, 0, strings.Join(opts.Events, ","))
	}
	var err error
	if opts.Service, job.Args, err = splitAtDashes(inv, argName, argPhrase); err != nil {
		return err
	}
	switch {
	case argName != "SERVICE" && (inv.IsSet("tag") || inv.Bool("all")):
		return exit.Usagef("--tag and --all apply only when you watch a SERVICE")
	case opts.Reply && !inv.IsSet("event"):
		return exit.Usagef("--reply goes with --event")
	case inv.IsSet("attempts") && !inv.IsSet("event"):
		return exit.Usagef("--attempts goes with --event")
	case inv.IsSet("attempts") && opts.Attempts < 1:
		return exit.Usagef("--attempts %d: want 1 or more", opts.Attempts)
	case opts.Splay < 0:
		return exit.Usagef("--splay %v: want 0 or more", opts.Splay)
	case inv.IsSet("lock") && inv.Flag("lock") == "":
		return exit.Usagef("the name of the lock is empty")
	case !inv.IsSet("lock") && inv.IsSet("ttl"):
		return exit.Usagef("--ttl goes with --lock")
	case !inv.IsSet("lock") && inv.IsSet("slots"):
		return exit.Usagef("--slots goes with --lock")
	}
	for _, name := range opts.Events {
		if !eventNamePattern.MatchString(name) {
			return exit.Usagef("--event %q: no event can have this name; pass one --event for each name, and use only letters, digits, '-', '_' and '.'", name)
		}
	}
	if err := validateJob(inv, job); err != nil {
		return err
	}
	if job.StartErr != nil {
		return job.StartErr
	}
	return watch.Run(inv, inv.locator, job, opts)
}
