package cli

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/watch"
	"github.com/peerhq/peer/internal/app/retain"
)

// recentEvents is how many past events `peer events` prints first.
const recentEvents = 10

func eventsCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "events",
		Synopsis: "[--since ID] [--no-follow] [-o FORMAT] [--addr ADDR]",
		Summary:  "show events as they happen",
		Description: `
Prints one line for each event: a member joins, fails or leaves; a lock held through this
agent is acquired, released or lost; or Redis goes down or comes back. It begins with the
last ten events, or with those after --since, and continues until you interrupt it. If the
connection breaks it reconnects, and resumes after the last event.

In the default format, lock_acquired and lock_released do not hide other events: the output
also begins with the last ten events of other types.

With -o json or jsonl each line is one event as JSON. The seq field numbers the events since
the agent started, and the instance field changes each time the agent restarts. INSTANCE.SEQ
is an ID for --since. If the agent no longer has all the events since that ID, for example
because it restarted, an event called reset marks each gap.`,
		Examples: `
			# watch
			peer events
			# everything that the agent remembers, without waiting for new events
			peer events --since 0 --no-follow -o jsonl
			# print the member's name and state for each membership event
			peer events --no-follow -o template='{{with index . "member"}}{{.name}} {{.state}}{{end}}'
			# append new events to a file, even if the agent has restarted
			peer events --since "$(tail -n1 log | jq -r '"\(.instance).\(.seq)"')" --no-follow -o jsonl >>log`,
		ExitCodes: []int{exit.Unavailable, exit.Refused, exit.Signal},
		Page:      "discovery",
		Flags: clientFlags(
			cmdline.Flag{Name: "since", Usage: "begin after the event `ID`: SEQ or INSTANCE.SEQ; 0 starts with the oldest available event"},
			cmdline.Flag{Name: "no-follow", Kind: cmdline.Switch, Usage: "print past events and exit"},
			outputFlag()),
		Run: action(runEvents),
	}
}

func runEvents(inv *invocation) error {
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	var since api.EventID
	if inv.IsSet("since") {
		if since, err = api.ParseEventID(inv.Flag("since")); err != nil {
			return exit.Usagef("--since: %v", err)
		}
	}
	c, err := inv.locator.Client()
	if err != nil {
		return err
	}
	status, err := c.Status(inv)
	if err != nil {
		return err
	}
	last := status.Events.Seq
	if !inv.IsSet("since") && last > recentEvents {
		since.Seq = last - recentEvents
		if !slices.Contains([]string{"json", "jsonl", "template", "name"}, f.Kind) {
			if err := printHiddenEvents(inv, c, f, watch.LastEventID(status)); err != nil {
				return err
			}
		}
	}
	if inv.Bool("no-follow") {
		sameAgentRun := since.Instance == "" || since.Instance == watch.LastEventID(status).Instance
		if sameAgentRun && since.Seq == last {
			return nil
		}
		for e, err := range c.Events(inv, since) {
			if err != nil {
				return err
			}
			if err := printEvent(inv, f, e); err != nil {
				return err
			}
			if e.Seq >= last {
				break
			}
		}
		return nil
	}
	for e, err := range c.Follow(inv, since) {
		if err != nil {
			var p *api.Problem
			clientError := errors.As(err, &p) && p.Status < 500
			if inv.Err() != nil || clientError {
				return err
			}
			inv.Note("%s; retrying", output.Cell(err.Error()))
			continue
		}
		if err := printEvent(inv, f, e); err != nil {
			return err
		}
	}
	return inv.Err()
}

// printHiddenEvents prints the events that would be among the recent ones, which end with last, if
// there were no routine lock events.
func printHiddenEvents(inv *invocation, c *api.Client, f output.Format, last api.EventID) error {
	var notable []api.Event
	for e, err := range c.Events(inv, api.EventID{Instance: last.Instance}) {
		if err != nil || e.Instance != last.Instance {
			break // the caller's own stream reports an outage or a restart
		}
		if e.Type != api.EventReset && retain.ClassOf(e) != retain.RoutineLocks {
			notable = append(notable, e)
		}
		if e.Seq >= last.Seq {
			break
		}
	}
	for _, e := range notable[max(0, len(notable)-recentEvents):] {
		if e.Seq > last.Seq-recentEvents {
			break
		}
		if err := printEvent(inv, f, e); err != nil {
			return err
		}
	}
	return nil
}

func printEvent(inv *invocation, f output.Format, e api.Event) error {
	switch f.Kind {
	case "json", "jsonl", "template":
		return inv.PrintItem(f, e)
	case "name":
		name := ""
		switch {
		case e.Member != nil:
			name = e.Member.Name
		case e.Lock != nil:
			name = e.Lock.Name
		}
		_, err := fmt.Fprintln(inv.Stdout, output.Cell(name))
		return err
	}
	_, err := fmt.Fprintln(inv.Stdout, eventLine(e).Render(inv.UseColour(inv.Stdout)))
	return err
}

func eventLine(e api.Event) output.Line {
	return output.Line{
		Style: eventStyle(e.Type),
		Text:  fmt.Sprintf("%s  %6d  %-13s  %s", e.At.Local().Format(time.DateTime), e.Seq, output.Cell(string(e.Type)), output.Cell(e.Text)),
	}
}

func eventStyle(t api.EventType) string {
	switch t {
	case api.EventFailed, api.EventLockLost, api.EventRedisDown:
		return output.Bad
	case api.EventSuspect, api.EventStalled, api.EventReset:
		return output.Warn
	case api.EventLeft, api.EventForgotten:
		return output.Faint
	}
	return output.Plain
}
