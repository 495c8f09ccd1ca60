package main

import (
	"fmt"
	"net/http"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/describe"
	"github.com/urfave/cli/v2"
)

var memberStates = []string{"alive", "suspect", "failed", "left", string(api.StateUnseen)}

func membersVerb() *verb {
	return &verb{
		name:  "members",
		form:  "[--state STATE] [--tag K=V] [--service NAME] [--wide] [-o FORMAT] [--addr ADDR] [NAME]",
		short: "list the members of the cluster",
		long: `
Lists the members of the cluster as this agent sees them, sorted by name. The states
are: alive; suspect, out of rotation but may recover; failed, gone without notice; left,
stopped properly; unseen, remembered from an earlier run and not seen since the agent
started. A drained member is shown as draining.

The cause follows the state; ` + "`peer help membership`" + ` explains each. --wide describes it
in words, and also shows services, and why a member is drained.

HEARTBEAT is the age of the last sign of life. * marks the agent that you ask. NAME may
contain * and ?. With -o json it prints the body of GET /v1/members, unchanged.`,
		examples: `
			# everybody
			peer members
			# who is not well? (exit code 2: nobody)
			peer members --state failed --state suspect
			# the addresses of all web hosts in one rack, for a script
			peer members --state alive --tag role=web --tag rack=r1 -o template='{{.addr}}'`,
		exits: []int{exitNo, exitUnavailable, exitRefused},
		group: groupAsk,
		flags: clientFlags(
			&cli.StringSliceFlag{Name: "state", Usage: "only those in `STATE`: alive, suspect, failed, left or unseen"},
			&cli.StringSliceFlag{Name: "tag", Usage: "only those with the tag `K=V`; several: all of them"},
			&cli.StringFlag{Name: "service", Usage: "only those that run the service `NAME`"},
			&cli.BoolFlag{Name: "wide", Usage: "more columns; the same as -o wide"},
			outputFlag()),
		max: 1,
		run: runMembers,
	}
}

func runMembers(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	if inv.cli.Bool("wide") && f.kind == "table" {
		f.kind = "wide"
	}
	q := api.MembersQuery{Service: inv.flag("service")}
	for _, s := range splitAll(inv.flags("state")) {
		if !slices.Contains(memberStates, s) {
			return inv.usage("unknown state %q; want %s", s, strings.Join(memberStates, ", "))
		}
		q.States = append(q.States, api.State(s))
	}
	if q.Tags, err = inv.tags(); err != nil {
		return err
	}
	if len(inv.args) == 1 {
		q.Name = inv.args[0]
	}
	var m api.Members
	body, err := inv.ask(http.MethodGet, "/v1/members", q.Values(), nil, &m)
	if err != nil {
		return err
	}
	var names []string
	for _, mm := range m.Members {
		names = append(names, mm.Name)
	}
	err = inv.print(f, document{
		body:  body,
		items: "members",
		names: names,
		table: func(t *table, wide bool) { drawMembers(t, m, wide) },
	})
	if err == nil && len(m.Members) == 0 {
		inv.note("no member matches; `peer members` lists all")
		return withCode(exitNo, nil)
	}
	return err
}

func drawMembers(t *table, m api.Members, wide bool) {
	head := []string{"NAME", "STATE", "SINCE", "HEARTBEAT", "RTT", "ADDR", "TAGS"}
	if wide {
		head = append(head, "ELIGIBLE", "FLAPS", "VERSION", "INSTANCE", "SERVICES")
	}
	t.header(head...)
	for _, mm := range m.Members {
		name, state := mm.Name, string(mm.State)
		if mm.Self {
			name += " *"
		}
		switch {
		case wide:
			state = describe.State(mm.State, mm.Cause, mm.Addr)
		case mm.Cause != "" && string(mm.Cause) != state:
			state += " (" + string(mm.Cause) + ")"
		}
		if mm.Draining {
			state += ", draining"
			if wide {
				state = describe.Drain(state, mm.DrainReason)
			}
		}
		beat := shortMS(mm.HeartbeatAgeMS)
		if mm.State == api.StateFailed || mm.State == api.StateLeft || mm.State == api.StateUnseen {
			beat = "-"
		}
		cells := []string{name, state, since(m.AsOf, mm.Since), beat, rtt(mm.RTTMS), mm.Addr, pairs(mm.Tags)}
		if wide {
			var services []string
			for _, s := range mm.Services {
				services = append(services, serviceCell(s))
			}
			eligible := "no"
			if mm.Eligible {
				eligible = "yes"
			}
			cells = append(cells, eligible, strconv.Itoa(mm.Flaps), mm.Version, mm.Instance, strings.Join(services, ","))
		}
		style := stateStyle(mm.State)
		if mm.Draining && style == styleNone {
			style = styleWarn
		}
		t.add(style, cells...)
	}
}

// serviceCell returns a service with its health and drain, unless it is healthy and not
// drained.
func serviceCell(s api.Service) string {
	out := fmt.Sprintf("%s:%d", describe.Instance(s.Name, s.ID), s.Port)
	var why []string
	if s.Health != "" && s.Health != api.HealthPassing {
		why = append(why, string(s.Health))
	}
	if s.Draining {
		why = append(why, strings.TrimSpace("draining "+s.DrainReason))
	}
	if why != nil {
		out += "(" + strings.Join(why, ",") + ")"
	}
	return out
}

func stateStyle(state api.State) string {
	switch state {
	case api.StateFailed:
		return styleBad
	case api.StateSuspect, api.StateUnseen:
		return styleWarn
	case api.StateLeft:
		return styleFaint
	}
	return styleNone
}

func since(now, t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return short(now.Sub(t))
}

// pairs returns tags as k=v,k=v, sorted by key.
func pairs(m map[string]string) string {
	out := make([]string, 0, len(m))
	for k, v := range m {
		out = append(out, k+"="+v)
	}
	sort.Strings(out)
	return strings.Join(out, ",")
}

// tags parses --tag K=V.
func (inv *invocation) tags() (map[string]string, error) {
	var out map[string]string
	for _, kv := range inv.flags("tag") {
		k, v, ok := strings.Cut(kv, "=")
		if !ok || k == "" {
			return nil, inv.usage("tag %q: want KEY=VALUE", kv)
		}
		if out == nil {
			out = make(map[string]string)
		}
		if old, ok := out[k]; ok && old != v {
			return nil, inv.usage("tag %q is given twice: a member has one value for it, and must match all tags", k)
		}
		out[k] = v
	}
	return out, nil
}

// splitAll splits the values of a repeatable flag at commas.
func splitAll(in []string) []string {
	var out []string
	for _, s := range in {
		for part := range strings.SplitSeq(s, ",") {
			if part = strings.TrimSpace(part); part != "" {
				out = append(out, part)
			}
		}
	}
	return out
}
