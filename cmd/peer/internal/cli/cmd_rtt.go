package cli

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
)

func rttCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "rtt",
		Synopsis: "[-o FORMAT] [--addr ADDR] [NAME]",
		Summary:  "list the round trip times to the other members",
		Description: `
Lists the round trip time from this agent to each live member, shortest first, as measured
by gossip pings. In a cluster of N members there is a new value about every 2N seconds.
Members without a value come last.

NAME may contain * and ?. With -o json it prints the body of GET /v1/members, unchanged.`,
		Examples: `
			peer rtt
			# the nearest member, for a script
			peer rtt -o name | head -1`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Page:      "network",
		Flags:     clientFlags(outputFlag()),
		Args:      []cmdline.Arg{{Name: "NAME", Optional: true, Complete: completeMembers}},
		Run:       action(runRTT),
	}
}

func runRTT(inv *invocation) error {
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	q := api.MembersQuery{States: []api.State{api.StateAlive}}
	if len(inv.Args) == 1 {
		q.Name = inv.Args[0]
	}
	var m api.Members
	body, err := inv.request(http.MethodGet, "/v1/members", q.Values(), nil, &m)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(m.Members, func(m api.Member) bool { return m.Self })
	// Sort by round trip time; members without a measurement come last.
	slices.SortStableFunc(others, func(a, b api.Member) int {
		switch {
		case a.RTTMS == nil && b.RTTMS == nil:
			return 0
		case a.RTTMS == nil:
			return 1
		case b.RTTMS == nil:
			return -1
		}
		return cmp.Compare(*a.RTTMS, *b.RTTMS)
	})
	var names []string
	for _, member := range others {
		names = append(names, member.Name)
	}
	if f.Kind != "json" { // -o json prints the agent's response unchanged
		if body, err = json.Marshal(api.Members{Members: others}); err != nil {
			return err
		}
	}
	err = inv.Print(f, output.Document{
		Body: body, ItemsKey: "members", Names: names,
		FillTable: func(t *output.Table, _ bool) {
			t.SetHeader("NAME", "RTT", "ADDR")
			for _, member := range others {
				t.Add(output.Plain, member.Name, output.FormatRTT(member.RTTMS), member.Addr)
			}
		},
	})
	if err == nil && len(others) == 0 {
		if q.Name != "" {
			inv.Note("no other live member is called %s; see `peer members`", q.Name)
		} else {
			inv.Note("no other member is alive")
		}
		return exit.WithCode(exit.Negative, nil)
	}
	return err
}
