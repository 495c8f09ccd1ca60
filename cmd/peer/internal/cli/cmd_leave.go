package cli

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/lifecycle"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func leaveCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:       "leave",
		Disruptive: true,
		Synopsis:   "[--addr ADDR]",
		Summary:    "stop the agent, and leave the cluster gracefully",
		Description: `
The agent tells the other members that it is leaving, and exits. The other members show it
as left, not as failed. SIGTERM does the same. The command returns when the agent has closed
its ports, which takes up to five seconds. Locks taken on behalf of clients remain held
until the clients release them or the locks expire.`,
		Examples: `
			peer leave`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Page:      "membership",
		Flags:     clientFlags(),
		Run:       action(runLeave),
	}
}

func runLeave(inv *invocation) error {
	c, err := inv.locator.Client()
	if err != nil {
		return err
	}
	before, err := c.Status(inv)
	if err != nil {
		return err
	}
	if err := c.Leave(inv); err != nil {
		return err
	}
	for end := time.Now().Add(2 * lifecycle.StopTimeout); ; {
		current, err := c.Status(inv)
		_, unreachable := errors.AsType[*api.UnreachableError](err)
		gone := unreachable && !errors.Is(err, os.ErrDeadlineExceeded)
		// A supervisor may start the next agent at once.
		restarted := err == nil && current.Node.Instance != before.Node.Instance
		if gone || restarted {
			_, err := fmt.Fprintln(inv.Stdout, output.Cell(before.Node.Name), "has left")
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("leave: %s has not exited within %v: kill process %d", before.Node.Name, 2*lifecycle.StopTimeout, before.Node.PID)
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-inv.Done():
			return inv.Err()
		}
	}
}
