package cli

import (
	"fmt"

	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// servicesDrainCommand returns the deprecated `peer services drain`, which keeps the command line
// and the output of v0.1.0.
func servicesDrainCommand() *cmdline.Command {
	return &cmdline.Command{
		Name: "drain", Form: "[--off] [--wait DURATION] [--addr ADDR] NAME", Short: "deprecated: use peer drain --service",
		Stops:    true,
		Long:     "The same as `peer drain --service NAME`, and with --off as `peer undrain --service NAME`.",
		Examples: "\n\t\t\tpeer services drain web --wait 5s && systemctl restart web && peer services drain web --off",
		Exits:    []int{exit.No, exit.Unavailable, exit.Refused},
		Flags: clientFlags(
			cmdline.Flag{Name: "off", Kind: cmdline.Switch, Usage: "put it back in rotation"},
			cmdline.Flag{Name: "wait", Kind: cmdline.Duration, Usage: "return after `DURATION`"}),
		Args: []cmdline.Arg{{Name: "NAME", Complete: localServices}},
		Run: action(func(inv *invocation) error {
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			name := inv.Args[0] // the parser rejects an empty name, which would drain the whole host
			done := "draining"
			if inv.Bool("off") {
				done = "back in rotation:"
				err = c.Undrain(inv, name)
			} else {
				err = c.Drain(inv, name, "")
			}
			if err == nil {
				err = sleepForWaitFlag(inv)
			}
			if err == nil {
				_, err = fmt.Fprintln(inv.Stdout, done, output.Cell(name))
			}
			return err
		}),
	}
}
