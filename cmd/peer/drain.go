package main

import (
	"net/http"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/describe"
	"github.com/urfave/cli/v2"
)

func drainVerb() *verb {
	return &verb{
		name:  "drain",
		form:  "[--service NAME] [--reason TEXT] [--wait DURATION] [-o FORMAT] [--addr ADDR]",
		short: "take this host, or a service on it, out of rotation",
		long: `
Takes this host with all its services out of rotation on all hosts, within a second.
With --service it drains one service only, with all its instances on this host. If no
service here has that name, NAME is the id of an instance. ` + "`peer members`" + `,
` + "`peer services`" + ` and ` + "`peer status`" + ` show it as draining, with the reason.

Running work can finish: the agent remains a member, and keeps its locks. With --wait
the command returns after DURATION, so that others can finish their requests. The host
stays drained until you run ` + "`peer undrain`" + `. With a data directory this survives a
restart of the agent.`,
		examples: `
			# before a reboot
			peer drain --reason 'new kernel' --wait 10s && reboot
			# one service, for its restart
			peer drain --service web --wait 5s && systemctl restart web && peer undrain --service web`,
		exits: []int{exitNo, exitUnavailable, exitRefused},
		group: groupAsk,
		flags: clientFlags(
			&cli.StringFlag{Name: "service", Usage: "only the service `NAME` of this host"},
			&cli.StringFlag{Name: "reason", Usage: "the reason, a `TEXT` that others see"},
			&cli.DurationFlag{Name: "wait", Usage: "return after `DURATION`"},
			outputFlag()),
		max: 1,
		run: func(inv *invocation) error {
			if err := inv.drain(api.DrainRequest{Draining: true, Reason: inv.flag("reason")}); err != nil {
				return err
			}
			return inv.waitAfterDrain()
		},
	}
}

// waitAfterDrain waits for as long as --wait says.
func (inv *invocation) waitAfterDrain() error {
	select {
	case <-time.After(inv.cli.Duration("wait")):
		return nil
	case <-inv.Done():
		return inv.Err()
	}
}

func undrainVerb() *verb {
	return &verb{
		name:     "undrain",
		form:     "[--service NAME] [-o FORMAT] [--addr ADDR]",
		short:    "put this host, or a service on it, back in rotation",
		long:     "Ends what peer drain began. A host and its services are drained separately, and come back\nseparately. If something else keeps it out of rotation, the command says what.",
		examples: "\n\t\t\tpeer undrain\n\t\t\tpeer undrain --service web",
		exits:    []int{exitNo, exitUnavailable, exitRefused},
		group:    groupAsk,
		flags: clientFlags(
			&cli.StringFlag{Name: "service", Usage: "only the service `NAME` of this host"},
			outputFlag()),
		max: 1,
		run: func(inv *invocation) error { return inv.drain(api.DrainRequest{}) },
	}
}

func (inv *invocation) drain(r api.DrainRequest) error {
	service := inv.flag("service")
	switch {
	case len(inv.args) > 0:
		return inv.usage("%s is about this host; for a service on it: %s --service %s", inv.verb.path(), inv.verb.path(), inv.args[0])
	case inv.has("service") && service == "":
		return inv.usage("the name of the service is empty")
	}
	path := "/v1/drain"
	if service != "" {
		path = "/v1/services/" + api.PathSegment(service) + "/drain"
	}
	var doc api.Drain
	err := inv.change(http.MethodPut, path, r, &doc, func(body []byte) document {
		what := doc.Node
		if doc.Service != "" {
			what = doc.Service + " on " + doc.Node
		}
		return document{body: body, names: []string{what}, table: func(t *table, _ bool) {
			switch {
			case doc.Draining:
				t.add(styleNone, describe.Drain(what+" is draining", doc.Reason))
			case doc.StillOut != "":
				t.add(styleWarn, what+" is not drained any more, but out of rotation: "+doc.StillOut)
			default:
				t.add(styleNone, what+" is back in rotation")
			}
		}}
	})
	if err == nil && !doc.Kept {
		inv.note("%s", notKept)
	}
	return err
}
