package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"syscall"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/drain"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/redisadmin"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

func drainCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:       "drain",
		Disruptive: true,
		Synopsis:   "[--service NAME] [--reason TEXT] [--wait DURATION] [--until-stopped | --for-reboot] [-o FORMAT] [--addr ADDR]",
		Summary:    "take this host, or a service on it, out of rotation",
		Description: `
Takes this host and all its services out of rotation across the cluster within a second.
With --service it drains one service only, with all its instances on this host. If no
service here has that name, NAME is treated as an instance ID. ` + "`peer members`" + `,
` + "`peer services`" + ` and ` + "`peer status`" + ` show it as draining, and ` + "`peer members -o wide`" + ` also shows
the reason. Draining again replaces the reason. Only an operator may drain or undrain, even
if the service is your own (see ` + "`peer help security`" + `).

Running work can finish: the agent remains a member, and keeps its locks. With --wait the
command returns after DURATION, so that others can finish their requests. The host stays
drained until you run ` + "`peer undrain`" + `. If the agent has a data directory, the drain survives
a restart.

Leaders and shards move to other hosts. Work that no other host can take over keeps running,
and a job runs here only if no other host starts it first.

With --until-stopped, the command returns when leaders and shards have stopped, no job runs,
and the commands and programs that held a lock have released it. It does not wait for a leader
that cannot move, or for the locks that it runs under. If this host has the last healthy one
of a service's instances, it first waits for another. --wait is then a timeout, after which it
exits with status 75.

--for-reboot does the same. With Sentinel it then waits until locks would keep working without
this host, and moves the primary away. Its drain ends at the next boot, or as soon as the
command fails. It needs Linux.`,
		Examples: `
			# on one host at a time
			peer drain --for-reboot && reboot
			# for a repair, until you run peer undrain
			peer drain --reason 'new disk' --until-stopped
			# drain one service while it restarts; unless it becomes healthy, it stays drained and this fails
			peer drain --service web --wait 5s && systemctl restart web &&
			  curl -fsS -m 2 --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:8080/healthz &&
			  peer undrain --service web`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Timeout, exit.Refused},
		Page:      "discovery",
		Flags: clientFlags(
			cmdline.Flag{Name: "service", Usage: "only the service `NAME` of this host", Complete: completeLocalServices},
			cmdline.Flag{Name: "reason", Usage: "show `TEXT` to others as the reason"},
			cmdline.Flag{Name: "wait", Kind: cmdline.Duration, Usage: "return after `DURATION`"},
			cmdline.Flag{Name: "until-stopped", Kind: cmdline.Switch, Usage: "wait for the work on this host to move or finish"},
			cmdline.Flag{Name: "for-reboot", Kind: cmdline.Switch, Usage: "wait until this host can go down without harm, and end the drain at the next boot"},
			outputFlag()),
		Args: []cmdline.Arg{{Optional: true}}, // accepted only so that the error can suggest --service
		Run:  action(runDrain),
	}
}

func runDrain(inv *invocation) error {
	if err := checkDrainArguments(inv); err != nil {
		return err
	}
	if inv.Bool("for-reboot") && inv.IsSet("service") {
		return exit.Usagef("--for-reboot drains the whole host, so leave out --service")
	}
	if _, err := inv.outputFormat(); err != nil {
		return err
	}
	client, err := inv.locator.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	waiter := drain.New(drain.Config{
		Service: inv.Flag("service"), Reason: inv.Flag("reason"), Wait: inv.Duration("wait"), HasLimit: inv.IsSet("wait"),
		Under: inv.Environ.Get("PEER_LOCK_NAME"), Agent: client, Out: inv.Printer,
		ListLocks: func(ctx context.Context) ([]api.Lock, error) { return listLocks(inv.withContext(ctx)) },
		Set: func(ctx context.Context, r api.DrainRequest) (api.Drain, error) {
			return setDrain(inv.withContext(ctx), r)
		},
	})
	switch {
	case inv.Bool("for-reboot"):
		ctx, stop := signalContext(inv, syscall.SIGHUP)
		defer stop()
		return waiter.ForReboot(ctx, func() (redisadmin.Config, error) {
			cfg, warnings, err := redisAdminConfig(inv)
			inv.Warn(warnings)
			return cfg, err
		})
	case inv.Bool("until-stopped"):
		return waiter.UntilStopped(inv)
	}
	return waiter.AndSleep(inv)
}

// withContext returns a copy of inv that ends with ctx.
func (inv *invocation) withContext(ctx context.Context) *invocation {
	call := *inv.Call
	call.Context = ctx
	return &invocation{&call, inv.locator}
}

func listLocks(inv *invocation) ([]api.Lock, error) {
	body, err := readLocks(inv)
	if err != nil {
		return nil, err
	}
	var locks api.Locks
	if err := json.Unmarshal(body, &locks); err != nil {
		return nil, fmt.Errorf("read the agent's response: %w", err)
	}
	return locks.Locks, nil
}

func checkDrainArguments(inv *invocation) error {
	switch {
	case len(inv.Args) > 0:
		return drainArgumentError(inv, inv.Args[0])
	case inv.IsSet("service") && inv.Flag("service") == "":
		return exit.Usagef("the name of the service is empty")
	}
	return nil
}

func undrainCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "undrain",
		Synopsis: "[--service NAME] [-o FORMAT] [--addr ADDR]",
		Summary:  "put this host, or a service on it, back in rotation",
		Description: `
Undoes peer drain. A host and its services are drained and undrained independently. The
command lists the services that stay drained, and says if something else keeps the host or
service out of rotation.`,
		Examples:  "\n\t\t\tpeer undrain\n\t\t\tpeer undrain --service web",
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Page:      "discovery",
		Flags: clientFlags(
			cmdline.Flag{Name: "service", Usage: "only the service `NAME` of this host", Complete: completeLocalServices},
			outputFlag()),
		Args: []cmdline.Arg{{Optional: true}}, // accepted only so that the error can suggest --service
		Run: action(func(inv *invocation) error {
			if err := checkDrainArguments(inv); err != nil {
				return err
			}
			_, err := setDrain(inv, api.DrainRequest{})
			return err
		}),
	}
}

// drainArgumentError explains what to run instead of `peer drain NAME` or `peer undrain NAME`.
func drainArgumentError(inv *invocation, name string) error {
	if namesOnlyMember(inv, name) {
		return exit.Usagef("%q is a member: run `peer %s` on its host, without a name", name, inv.Name)
	}
	return exit.Usagef("for a whole host, run `peer %s` on that host, without a name; for a single service, run: %s",
		inv.Name, hint.Line("peer "+inv.Name+" --service %v", name))
}

// namesOnlyMember reports whether the agent knows name as a member, and not as one of its services.
func namesOnlyMember(inv *invocation, name string) (isMember bool) {
	c, err := inv.locator.Client()
	if err != nil {
		return false
	}
	all, _ := c.Members(inv, api.MembersQuery{}) // without an agent, the general advice will do
	for _, m := range all.Members {
		isMember = isMember || m.Name == name
		for _, s := range m.Services {
			if m.Self && s.Name == name {
				return false
			}
		}
	}
	return isMember
}

// setDrain drains or undrains this host, or the service given by --service, as r says. It prints
// and returns the agent's response.
func setDrain(inv *invocation, r api.DrainRequest) (doc api.Drain, err error) {
	service := inv.Flag("service")
	path := "/v1/drain"
	if service != "" {
		path = "/v1/services/" + api.PathSegment(service) + "/drain"
	}
	err = inv.requestAndPrint(http.MethodPut, path, r, &doc, func(body []byte) output.Document {
		subject := doc.Node
		if doc.Service != "" {
			subject = doc.Service + " on " + doc.Node
		}
		return output.Document{Body: body, Names: []string{subject}, FillTable: func(t *output.Table, _ bool) {
			switch {
			case doc.UntilReboot:
				t.Add(output.Plain, describe.WithDrainReason(subject+" is draining until its next boot", doc.Reason))
			case doc.Draining:
				t.Add(output.Plain, describe.WithDrainReason(subject+" is draining", doc.Reason))
			case doc.StillOut != "": // the reason why it is still out of rotation
				t.Add(output.Warn, subject+" is not drained any more, but out of rotation: "+doc.StillOut)
			default:
				t.Add(output.Plain, subject+" is back in rotation")
			}
			if doc.StillDrained != "" {
				t.Add(output.Warn, "still drained: "+doc.StillDrained)
			}
		}}
	})
	if err == nil && !doc.Kept && !doc.UntilReboot { // Kept means persisted
		inv.Note("%s", notPersistedNote)
	}
	return doc, err
}
