package main

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

func rttVerb() *verb {
	return &verb{
		name:  "rtt",
		form:  "[-o FORMAT] [--addr ADDR] [NAME]",
		short: "list the round trip times to the other members",
		long: `
Lists the round trip time from this agent to each live member, shortest first, as
measured by the pings of the gossip. In a cluster of N members there is a new value
about every 2N seconds. Members without a value come last.

NAME may contain * and ?. With -o json it prints the body of GET /v1/members, unchanged.`,
		examples: `
			peer rtt
			# the nearest peer, for a script
			peer rtt -o name | head -1`,
		exits: []int{exitNo, exitUnavailable, exitRefused},
		group: groupAsk,
		flags: clientFlags(outputFlag()),
		max:   1,
		run:   runRTT,
	}
}

func runRTT(inv *invocation) error {
	f, err := inv.format()
	if err != nil {
		return err
	}
	q := api.MembersQuery{States: []api.State{api.StateAlive}}
	if len(inv.args) == 1 {
		q.Name = inv.args[0]
	}
	var m api.Members
	body, err := inv.ask(http.MethodGet, "/v1/members", q.Values(), nil, &m)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(m.Members, func(m api.Member) bool { return m.Self })
	slices.SortStableFunc(others, func(a, b api.Member) int {
		switch {
		case a.RTTMS == nil && b.RTTMS == nil:
			return 0
		case a.RTTMS == nil, b.RTTMS != nil && *a.RTTMS > *b.RTTMS:
			return 1
		case b.RTTMS == nil, *a.RTTMS < *b.RTTMS:
			return -1
		}
		return 0
	})
	var names []string
	for _, mm := range others {
		names = append(names, mm.Name)
	}
	if f.kind != "json" { // which is the agent's answer, unchanged
		if body, err = json.Marshal(api.Members{Members: others}); err != nil {
			return err
		}
	}
	err = inv.print(f, document{
		body: body, items: "members", names: names,
		table: func(t *table, _ bool) {
			t.header("NAME", "RTT", "ADDR")
			for _, mm := range others {
				t.add(styleNone, mm.Name, rtt(mm.RTTMS), mm.Addr)
			}
		},
	})
	if err == nil && len(others) == 0 {
		if q.Name != "" {
			inv.note("no other live member is called %s; see `peer members`", q.Name)
		} else {
			inv.note("no other member is alive")
		}
		return withCode(exitNo, nil)
	}
	return err
}
