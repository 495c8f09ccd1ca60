package cli

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/peerhq/peer/agent/api"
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
		Description: "This is the same as `peer drain --service NAME`.\nWith --off, it is the same as `peer undrain --service NAME`.",
		Examples: `
			peer services drain web --wait 5s && systemctl restart web &&
			  curl -fsS -m 2 --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:8080/healthz &&
			  peer services drain web --off`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Flags: clientFlags(
			cmdline.Flag{Name: "off", Kind: cmdline.Switch, Usage: "put it back in rotation"},
			cmdline.Flag{Name: "wait", Kind: cmdline.Duration, Usage: "return after `DURATION`"}),
		Args: []cmdline.Arg{{Name: "NAME", Complete: completeLocalServices}},
		Run: action(func(inv *invocation) error {
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			name := inv.Args[0]
			resultText := "draining"
			if inv.Bool("off") {
				resultText = "back in rotation:"
			}
			err = setServiceDrain(inv, c, name, !inv.Bool("off"))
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

// setServiceDrain drains or undrains a service, and prints a note if the change is not persisted.
func setServiceDrain(inv *invocation, c *api.Client, name string, draining bool) error {
	request, _ := json.Marshal(api.DrainRequest{Draining: draining}) // a bool always marshals
	response, err := c.Raw(inv, http.MethodPut, "/v1/services/"+api.PathSegment(name)+"/drain", nil, request)
	if err != nil {
		return err
	}
	var doc api.Drain
	err = json.Unmarshal(response, &doc)
	if err == nil && !doc.Kept {
		inv.Note("%s", notPersistedNote)
	}
	return nil // the drain has succeeded, even if its response is unreadable
}
