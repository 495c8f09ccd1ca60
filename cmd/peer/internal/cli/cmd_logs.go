package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

// logsPollWait is how long one long-poll request of `peer logs -f` waits for a new line.
const logsPollWait = time.Minute

func logsCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "logs",
		Synopsis: "[-f] [--level LEVEL] [-o FORMAT] [--addr ADDR]",
		Summary:  "show the newest lines of the agent's log",
		Description: `
Prints the newest lines of the log, which the agent keeps in memory: up to 1,000, oldest
first. With -f it continues with new lines until you interrupt it. It shows only what
the agent logs at its current level: see ` + "`peer log-level`" + `.

The newest 800 lines are complete. Before those, frequent lines give way to rare ones.`,
		Examples: `
			peer logs -f --level warn`,
		ExitCodes: []int{exit.Unavailable, exit.Refused, exit.Signal},
		Page:      "troubleshooting",
		Flags: clientFlags(
			cmdline.Flag{Name: "follow", Kind: cmdline.Switch, Alias: "f", Usage: "keep printing new lines"},
			cmdline.Flag{Name: "level", Usage: "only lines of `LEVEL` and above", Complete: completeLogLevels},
			outputFlag()),
		Run: action(runLogs),
	}
}

func runLogs(inv *invocation) error {
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	c, err := inv.locator.Client()
	if err != nil {
		return err
	}
	q := api.LogsQuery{Level: api.Level(inv.Flag("level"))}
	for {
		l, err := c.Logs(inv, q)
		if err != nil {
			var unreachable *api.UnreachableError
			if q.Wait > 0 && errors.As(err, &unreachable) {
				return fmt.Errorf("the agent has stopped, or no longer responds: %w", err)
			}
			return err
		}
		for _, line := range l.Lines {
			if err := printLogLine(inv, f, line); err != nil {
				return err
			}
		}
		if !inv.Bool("follow") {
			return nil
		}
		q.Index = l.Index
		q.Wait = logsPollWait
	}
}

func printLogLine(inv *invocation, f output.Format, l api.LogLine) error {
	switch f.Kind {
	case "json", "jsonl", "template":
		return inv.PrintItem(f, l)
	}
	_, err := fmt.Fprintf(inv.Stdout, "%s  %-5s  %s: %s\n", l.At.Local().Format(time.DateTime),
		output.Cell(string(l.Level)), output.Cell(l.Logger), output.Cell(l.Text))
	return err
}
