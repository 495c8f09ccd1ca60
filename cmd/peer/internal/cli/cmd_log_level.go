package cli

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func logLevelCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "log-level",
		Synopsis: "[--for DURATION] [--addr ADDR] trace|debug|info|warn|error",
		Summary:  "change the log level of the running agent",
		Description: `
The level applies until the agent restarts or reloads its settings. With --for, the agent
returns to the configured level after DURATION, or sooner if you change log.level and
reload.`,
		Examples: `
			# enable debug logging for ten minutes
			peer log-level --for 10m debug`,
		ExitCodes: []int{exit.Unavailable, exit.Refused},
		Page:      "troubleshooting",
		Flags:     clientFlags(cmdline.Flag{Name: "for", Kind: cmdline.Duration, Usage: "revert to the configured level after `DURATION`"}),
		Args:      []cmdline.Arg{{Name: "trace|debug|info|warn|error", Complete: completeLogLevels}},
		Run: action(func(inv *invocation) error {
			level := inv.Args[0]
			d := inv.Duration("for")
			if l := hclog.LevelFromString(level); l == hclog.NoLevel || l == hclog.Off {
				return exit.Usagef("unknown level %q; want trace, debug, info, warn or error", level)
			}
			if inv.IsSet("for") && d < time.Millisecond {
				return exit.Usagef("--for %v: want a time such as 10m", d)
			}
			c, err := inv.locator.Client()
			if err != nil {
				return err
			}
			l, err := c.SetLogLevel(inv, api.LogLevel{Level: api.Level(level), ForMS: d.Milliseconds()})
			if err != nil {
				return err
			}
			text := "the agent logs at level " + output.Cell(string(l.Level))
			if l.ForMS > 0 {
				text += " for " + output.FormatMillis(l.ForMS)
			}
			_, err = fmt.Fprintln(inv.Stdout, text)
			return err
		}),
	}
}
