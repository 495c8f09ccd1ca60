package cli

import (
	"errors"
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func joinCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "join",
		Synopsis: "[--addr ADDR] HOST[:PORT]...",
		Summary:  "join the running agent to a cluster",
		Description: `
Tells the running agent to join the cluster of the members at these gossip addresses. Only
one of them needs to respond. To join at every startup, use the join setting instead, which
also makes the agent keep trying.`,
		Examples: `
			peer join 10.0.0.7
			peer join peer-1.example.net:7946 peer-2.example.net:7946`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Page:      "membership",
		Flags:     clientFlags(),
		Args:      []cmdline.Arg{{Name: "HOST[:PORT]", Repeats: true}},
		Run: action(func(inv *invocation) error {
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			res, err := c.Join(inv, splitCommas(inv.Args))
			for _, addr := range res.Joined {
				fmt.Fprintln(inv.Stdout, "joined", output.Cell(addr))
			}
			for _, e := range res.Errors {
				inv.Note("%s: %s", output.Cell(e.Addr), output.Cell(e.Error))
			}
			var p *api.Problem
			if errors.As(err, &p) && p.Kind() == api.KindJoinFailed && len(res.Errors) > 0 {
				inv.Note("no address answered; nothing has changed")
				return exit.WithCode(exit.Failed, nil)
			}
			return err
		}),
	}
}
