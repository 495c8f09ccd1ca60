package main

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
	"github.com/urfave/cli/v2"
)

func watchVerb() *verb {
	return &verb{
		name:  "watch",
		form:  "[--lock NAME] [--splay DURATION] [--tag TAG] [--all] [--once] [--addr ADDR] (SERVICE | --members | --event NAME) -- COMMAND ARG...",
		short: "run COMMAND on changes of a service or the members, or on events",
		long: `
Runs COMMAND at the start, and again whenever the healthy instances of SERVICE change:
when one comes, goes, becomes healthy or unhealthy, drains, or gets another address,
weight, tag or meta. COMMAND reads the instances from its standard input, as JSON in the
form of GET /v1/services/{name}. PEER_WATCH_SERVICE is the name, and PEER_WATCH_LIVE the
number of instances in rotation. A SERVICE that runs nowhere is an empty list. With --all
the list includes instances that are out of rotation, and their changes count too.
Instances whose health is warning count as healthy: use them only if no other is left.

Changes that happen while COMMAND runs, or waits to run, lead to one more run with the
newest list. With --lock NAME it holds the lock NAME during each run, as ` + "`peer lock`" + `
does, so that only one host at a time runs COMMAND. With --splay it waits a random time
of up to DURATION before each run but the first. If COMMAND restarts the agent, set
--redis too: a lock that the agent holds ends with the agent, so that COMMAND would be
stopped, and repeated for ever.

If COMMAND fails it is run again with the newest list, after a random pause of up to a
second, which doubles up to a minute. While the agent does not answer, no new run becomes
due. While the Redis does not answer, runs with --lock wait. Both are errors only with
--once.

After a restart of the agent, peer watch waits until the agent has joined. If the agent
refuses to report changes, for example because of a new token, the exit code is 77.

With --members it watches the members of the cluster. The JSON has the form of GET
/v1/members, and PEER_WATCH_LIVE is the number of members in rotation.

With --event NAME it runs COMMAND for each event NAME that somebody sends with
` + "`peer event`" + `, one after the other. COMMAND reads the payload from its standard input,
and has PEER_EVENT_ID, PEER_EVENT_NAME and PEER_EVENT_FROM in its environment. If
COMMAND fails it is repeated before the next event; up to 64 events wait. Events that
were sent before the start are ignored.

SIGINT, SIGTERM and SIGHUP end it. A running COMMAND gets them too, and peer watch waits
until it has ended. When COMMAND ends, the processes that it has left running are
stopped; daemons in a session of their own are not.`,
		examples: `
			# write nginx's upstreams, and reload, one host at a time
			peer watch --lock nginx-reload --splay 5s web -- ./reload-nginx
			# restart the whole fleet, one host at a time, with: peer event restart-web
			peer watch --event restart-web --lock restart-web -- systemctl restart web
			# what would COMMAND get?
			peer watch --once web -- cat
			# as a systemd unit: Restart=always, ExecStart=
			peer watch web -- sh -c 'jq -r ".instances[]|\"\(.addr):\(.port)\"" >/run/web.new && mv /run/web.new /run/web.list'`,
		exits:   []int{exitUnavailable, exitLost, exitRefused, exitConfig, exitNotRunnable, exitNotFound, exitSignal},
		ends:    "with --once COMMAND's own",
		group:   groupAsk,
		command: true,
		flags: append(clientFlags(
			&cli.BoolFlag{Name: "members", Usage: "watch the members of the cluster"},
			&cli.StringFlag{Name: "event", Usage: "run COMMAND for each event called `NAME`"},
			&cli.StringFlag{Name: "lock", Usage: "hold the lock `NAME` while COMMAND runs"},
			&cli.DurationFlag{Name: "splay", Usage: "before each run but the first wait a random time up to `DURATION`"},
			&cli.StringFlag{Name: "tag", Usage: "only instances with the tag `TAG` of the service"},
			&cli.BoolFlag{Name: "all", Usage: "also instances that are out of rotation"},
			&cli.BoolFlag{Name: "once", Usage: "run COMMAND once, with the instances that there are, and end with its exit code"},
			&cli.DurationFlag{Name: "ttl", Usage: "with --lock: a dead host keeps the lock for `DURATION` (default 15s)", Value: lockclient.DefaultTTL},
			&cli.DurationFlag{Name: "grace", Usage: "from TERM to KILL (default 5s, or with --lock a third of --ttl if that is less)"},
		), flagsOf("redis.url")...),
		run: runWatch,
	}
}

// watchCall is a validated command line of `peer watch`.
type watchCall struct {
	lockCall // with an empty name if there is no --lock
	service  string
	members  bool
	event    string
	query    api.ServicesQuery
	splay    time.Duration
	once     bool
}

func (inv *invocation) watchCall() (watchCall, error) {
	call := watchCall{
		lockCall: lockCall{
			name: inv.flag("lock"), forever: true, onTimeout: exitTimeout,
			ttl: inv.cli.Duration("ttl"), grace: inv.cli.Duration("grace"),
		},
		members: inv.cli.Bool("members"),
		event:   inv.flag("event"),
		splay:   inv.cli.Duration("splay"),
		once:    inv.cli.Bool("once"),
		query:   api.ServicesQuery{Eligible: !inv.cli.Bool("all"), Tag: inv.flag("tag")},
	}
	// --members and --event replace SERVICE: insert a word in its place for beforeCommand.
	what, full := "SERVICE", "the SERVICE"
	switch {
	case call.members && inv.has("event"):
		return call, inv.usage("--members and --event do not go together: start two")
	case call.members:
		what, full = "--members", "--members"
		inv.args = slices.Insert(inv.args, 0, what)
	case inv.has("event"):
		what, full = "--event", "--event"
		inv.args = slices.Insert(inv.args, 0, call.event)
	}
	var err error
	if call.service, call.argv, err = inv.beforeCommand(what, full); err != nil {
		return call, err
	}
	switch {
	case what != "SERVICE" && (inv.has("tag") || inv.cli.Bool("all")):
		return call, inv.usage("--tag and --all are about the instances of a SERVICE")
	case call.splay < 0:
		return call, inv.usage("--splay %v: want 0 or more", call.splay)
	case inv.has("lock") && inv.flag("lock") == "":
		return call, inv.usage("the name of the lock is empty")
	case !inv.has("lock") && inv.has("ttl"):
		return call, inv.usage("--ttl goes with --lock")
	}
	if err := inv.checkLease(&call.lockCall); err != nil {
		return call, err
	}
	call.path, err = inv.findCommand(call.argv[0])
	return call, err
}
