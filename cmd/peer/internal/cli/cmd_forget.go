package cli

import (
	"net/http"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func forgetCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:          "forget",
		Disruptive:    true,
		Synopsis:      "[-o FORMAT] [--addr ADDR] NAME | --failed",
		ShortSynopsis: "NAME | --failed",
		Summary:       "remove a member that will not come back",
		Description: `
Makes every agent forget a member that is gone for good, and prints its last state. You
cannot forget a member that is alive or suspect; stop it with ` + "`peer leave`" + ` on its host. If a
forgotten member starts again, it joins as usual.

This also works for members that ` + "`peer status`" + ` lists as remembered from an earlier run.
--failed removes all of these, and all members that have failed or left.

Without this command the cluster forgets a member 72 hours after it failed or left
(forget_after), or after a minute if it was started with --ephemeral.`,
		Examples: `
			peer forget old-host
			# after a scale-down
			peer forget --failed`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Page:      "membership",
		Flags: clientFlags(
			cmdline.Flag{Name: "failed", Kind: cmdline.Switch, Usage: "all members that are failed, left or unseen"},
			outputFlag()),
		Args: []cmdline.Arg{{Name: "NAME", Optional: true, Complete: completeMembers}},
		Run: action(func(inv *invocation) error {
			path := "/v1/forget-failed"
			all := inv.Bool("failed")
			named := len(inv.Args) > 0
			switch {
			case all && named:
				return exit.Usagef("pass either NAME or --failed")
			case named:
				path = "/v1/members/" + api.PathSegment(inv.Args[0]) + "/forget"
			case !all:
				return exit.Usagef("NAME is missing")
			}
			var doc api.Forgotten
			return inv.requestAndPrint(http.MethodPost, path, struct{}{}, &doc, func(body []byte) output.Document {
				var names []string
				for _, m := range doc.Members {
					names = append(names, m.Name)
				}
				return output.Document{Body: body, ItemsKey: "members", Names: names, FillTable: func(t *output.Table, _ bool) {
					t.SetHeader("FORGOTTEN", "WAS", "ADDR")
					for _, m := range doc.Members {
						t.Add(output.Plain, m.Name, string(m.State), m.Addr)
					}
				}}
			})
		}),
	}
}
