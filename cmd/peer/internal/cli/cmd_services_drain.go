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
		Name: "drain", Synopsis: "[--off] [--wait DURATION] [--addr ADDR] NAME", Summary: "deprecated: use peer drain --service",
		Disruptive:  true,
		Description: "The same as `peer drain --service NAME`, and with --off as `peer undrain --service NAME`.",
		Examples:    "\n\t\t\tpeer services drain web --wait 5s && systemctl restart web && peer services drain web --off",
		ExitCodes:   []int{exit.Negative, exit.Unavailable, exit.Refused},
		Flags: clientFlags(
			cmdline.Flag{Name: "off", Kind: cmdline.Switch, Usage: "put it back in rotation"},
			cmdline.Flag{Name: "wait", Kind: cmdline.Duration, Usage: "return after `DURATION`"}),
		Args: []cmdline.Arg{{Name: "NAME", Complete: completeLocalServices}},
		Run: action(func(inv *invocation) error {
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			name := inv.Args[0] // the parser rejects an empty name, which would drain the whole host
			resultText := "draining"
			if inv.Bool("off") {
				resultText = "back in rotation:"
				err = c.Undrain(inv, name)
			} else {
				err = c.Drain(inv, name, "")
			}
			if err == nil {
				err = sleepForWaitFlag(inv)
			}
			if err == nil {
				_, err = fmt.Fprintln(inv.Stdout, resultText, output.Cell(name))
			}
			return err
		}),
	}
}
