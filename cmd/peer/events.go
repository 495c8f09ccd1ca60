package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/urfave/cli/v2"
)

// recentEvents is how many past events `peer events` prints first.
const recentEvents = 10

func eventsVerb() *verb {
	return &verb{
		name:  "events",
		form:  "[--since ID] [--no-follow] [-o FORMAT] [--addr ADDR]",
		short: "show events as they happen",
		long: `
Prints one line for each event: members that join, fail or leave, locks that are taken
through this agent, released or lost, and a Redis that stops or starts to answer. It
begins with the last ten events, or with those after --since, and continues until you
interrupt it. If the connection breaks it reconnects, and goes on after the last event.

With -o json or jsonl each line is one event as JSON. seq counts the events since the
agent started, and instance identifies this start. INSTANCE.SEQ is an ID for --since. If
the agent no longer has all events after it, as after its restart, an event called reset
comes first.`,
		examples: `
			# watch
			peer events
			# everything that the agent remembers, and no more
			peer events --since 0 --no-follow -o jsonl
			# the members that changed; other events have no member
			peer events --no-follow -o template='{{with index . "member"}}{{.name}} {{.state}}{{end}}'
			# what came since the last line of a file, also when the agent was restarted
			peer events --since "$(tail -n1 log | jq -r '"\(.instance).\(.seq)"')" --no-follow -o jsonl >>log`,
		exits: []int{exitUnavailable, exitRefused, exitSignal},
		group: groupAsk,
		flags: clientFlags(
			&cli.StringFlag{Name: "since", Usage: "begin after the event `ID`: SEQ or INSTANCE.SEQ; 0: with the oldest one that the agent has"},
			&cli.BoolFlag{Name: "no-follow", Usage: "end after the events so far"},
			outputFlag()),
		run: runEvents,
	}
}

func runEvents(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	var since api.EventID
	if inv.has("since") {
		if since, err = api.ParseEventID(inv.flag("since")); err != nil {
			return inv.usage("--since: %v", err)
		}
	}
	c, err := inv.client()
	if err != nil {
		return err
	}
	status, err := c.Status(inv)
	if err != nil {
		return err
	}
	last := status.Events.Seq
	if !inv.has("since") && last > recentEvents {
		since.Seq = last - recentEvents
	}
	if inv.cli.Bool("no-follow") {
		ours := since.Instance == "" || since.Instance == lastEvent(status).Instance
		if ours && since.Seq == last {
			return nil
		}
		for e, err := range c.Events(inv, since) {
			if err != nil {
				return err
			}
			if err := inv.printEvent(f, e); err != nil {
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
			if inv.Err() != nil || (errors.As(err, &p) && p.Status < 500) {
				return err
			}
			inv.note("%s; retrying", cell(err.Error()))
			continue
		}
		if err := inv.printEvent(f, e); err != nil {
			return err
		}
	}
	return inv.Err()
}

// lastEvent returns the ID of the agent's newest event.
func lastEvent(s api.Status) api.EventID {
	return api.EventID{Instance: cmp.Or(s.Events.Instance, s.Node.Instance), Seq: s.Events.Seq}
}

func (inv *invocation) printEvent(f format, e api.Event) error {
	switch f.kind {
	case "json", "jsonl", "template":
		b, err := json.Marshal(e)
		if err != nil {
			return err
		}
		if f.kind == "json" {
			f.kind = "jsonl"
		}
		return inv.printItems(f, document{body: b})
	case "name":
		name := ""
		switch {
		case e.Member != nil:
			name = e.Member.Name
		case e.Lock != nil:
			name = e.Lock.Name
		}
		_, err := fmt.Fprintln(inv.stdout, cell(name))
		return err
	}
	l := eventLine(e)
	if l.style != styleNone && inv.colour(inv.stdout) {
		l.text = l.style + l.text + styleEnd
	}
	_, err := fmt.Fprintln(inv.stdout, l.text)
	return err
}

func eventLine(e api.Event) textLine {
	return textLine{eventStyle(e.Type), fmt.Sprintf("%s  %6d  %-13s  %s", e.At.Local().Format(time.DateTime), e.Seq, cell(string(e.Type)), cell(e.Text))}
}

func eventStyle(t api.EventType) string {
	switch t {
	case api.EventFailed, api.EventLockLost, api.EventRedisDown:
		return styleBad
	case api.EventSuspect, api.EventStalled, api.EventReset:
		return styleWarn
	case api.EventLeft, api.EventForgotten:
		return styleFaint
	}
	return styleNone
}
