package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/peerhq/peer/agent/api"
	"github.com/urfave/cli/v2"
)

func logLevelVerb() *verb {
	return &verb{
		name:  "log-level",
		form:  "[--for DURATION] [--addr ADDR] trace|debug|info|warn|error",
		short: "change the log level of the running agent",
		long: `
The level applies until the agent restarts or reads its settings again. With --for it
goes back to the configured level after that time, or when a reload changes log.level.`,
		examples: `
			# look closely for ten minutes
			peer log-level --for 10m debug`,
		exits: []int{exitUnavailable, exitRefused},
		group: groupRun,
		flags: clientFlags(&cli.DurationFlag{Name: "for", Usage: "go back to the configured level after `DURATION`"}),
		min:   1, max: 1,
		run: func(inv *invocation) error {
			level, d := inv.args[0], inv.cli.Duration("for")
			if l := hclog.LevelFromString(level); l == hclog.NoLevel || l == hclog.Off {
				return inv.usage("unknown level %q; want trace, debug, info, warn or error", level)
			}
			if inv.has("for") && d < time.Millisecond {
				return inv.usage("--for %v: want a time such as 10m", d)
			}
			c, err := inv.client()
			if err != nil {
				return err
			}
			l, err := c.SetLogLevel(inv, api.LogLevel{Level: api.Level(level), ForMS: d.Milliseconds()})
			if err != nil {
				return err
			}
			text := "the agent logs at level " + cell(string(l.Level))
			if l.ForMS > 0 {
				text += " for " + shortMS(l.ForMS)
			}
			_, err = fmt.Fprintln(inv.stdout, text)
			return err
		},
	}
}

// followLogs is how long one request of `peer logs -f` waits for a line.
const followLogs = time.Minute

func logsVerb() *verb {
	return &verb{
		name:  "logs",
		form:  "[-f] [--level LEVEL] [-o FORMAT] [--addr ADDR]",
		short: "show the newest lines of the agent's log",
		long: `
Prints the newest lines of the log, which the agent keeps in memory: up to 1,000, oldest
first. With -f it continues with new lines until you interrupt it. It shows only what
the agent logs at its current level: see ` + "`peer log-level`" + `.`,
		examples: `
			peer logs -f --level warn`,
		exits: []int{exitUnavailable, exitRefused, exitSignal},
		group: groupRun,
		flags: clientFlags(
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "continue with new lines"},
			&cli.StringFlag{Name: "level", Usage: "only lines of `LEVEL` and above"},
			outputFlag()),
		run: runLogs,
	}
}

func runLogs(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	c, err := inv.client()
	if err != nil {
		return err
	}
	q := api.LogsQuery{Level: api.Level(inv.flag("level"))}
	for {
		l, err := c.Logs(inv, q)
		if err != nil {
			var gone *api.UnreachableError
			if q.Wait > 0 && errors.As(err, &gone) {
				return fmt.Errorf("the agent has stopped, or no longer answers: %w", err)
			}
			return err
		}
		for _, line := range l.Lines {
			if err := inv.printLine(f, line); err != nil {
				return err
			}
		}
		if !inv.cli.Bool("follow") {
			return nil
		}
		q.Index, q.Wait = l.Index, followLogs
	}
}

func (inv *invocation) printLine(f format, l api.LogLine) error {
	switch f.kind {
	case "json", "jsonl", "template":
		b, err := json.Marshal(l)
		if err != nil {
			return err
		}
		if f.kind == "json" {
			f.kind = "jsonl"
		}
		return inv.printItems(f, document{body: b})
	}
	_, err := fmt.Fprintf(inv.stdout, "%s  %-5s  %s: %s\n", l.At.Local().Format(time.DateTime), cell(string(l.Level)), cell(l.Logger), cell(l.Text))
	return err
}
