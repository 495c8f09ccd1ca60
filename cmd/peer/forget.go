package main

import (
	"net/http"

	"github.com/peerhq/peer/agent/api"
	"github.com/urfave/cli/v2"
)

func forgetVerb() *verb {
	return &verb{
		name:  "forget",
		form:  "[-o FORMAT] [--addr ADDR] NAME | --failed",
		short: "remove a member that will not come back",
		long: `
Removes a member that will not come back from the lists of all agents, and prints what
it was. A member that is alive or suspect is refused: stop it with ` + "`peer leave`" + ` on its
host. If a forgotten member starts again, it joins as usual.

This also works for members that ` + "`peer status`" + ` lists as remembered from an earlier run.
--failed removes all of these, and all members that have failed or left.

Without this command the cluster forgets a member 72 hours after it has gone
(forget_after), or after a minute if it was started with --ephemeral.`,
		examples: `
			peer forget old-host
			# after a scale-down
			peer forget --failed`,
		exits: []int{exitNo, exitUnavailable, exitRefused},
		group: groupAsk,
		flags: clientFlags(
			&cli.BoolFlag{Name: "failed", Usage: "all members that are failed, left or unseen"},
			outputFlag()),
		max: 1,
		run: func(inv *invocation) error {
			path := "/v1/forget-failed"
			switch all, named := inv.cli.Bool("failed"), len(inv.args) > 0; {
			case all && named:
				return inv.usage("give either NAME or --failed")
			case named:
				path = "/v1/members/" + api.PathSegment(inv.args[0]) + "/forget"
			case !all:
				return inv.usage("NAME is missing")
			}
			var doc api.Forgotten
			return inv.change(http.MethodPost, path, struct{}{}, &doc, func(body []byte) document {
				var names []string
				for _, m := range doc.Members {
					names = append(names, m.Name)
				}
				return document{body: body, items: "members", names: names, table: func(t *table, _ bool) {
					t.header("FORGOTTEN", "WAS", "ADDR")
					for _, m := range doc.Members {
						t.add(styleNone, m.Name, string(m.State), m.Addr)
					}
				}}
			})
		},
	}
}
