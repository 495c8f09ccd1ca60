package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/cmdline"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
)

func shardsCommand() *cmdline.Command {
	return &cmdline.Command{
		Name:     "shards",
		Synopsis: "[-o FORMAT] [--addr ADDR] [NAME]",
		Summary:  "list leaders and shard owners",
		Description: `
Lists the elections: how many shards each has, how many of them have no owner, and how many
each host owns. In an election without shards, the leader is shown as the owner of shard 0.
With NAME it lists each shard of that election: its owner, its fencing token, and for how
long it has had that owner; -o name prints only the owners.
A host whose candidate is not eligible is marked, and a note gives the reason.
An owner whose host has failed is marked too: it keeps its lock until that expires.

The data comes from gossip, so an election is missing if none of its candidates has an agent.
` + "`peer locks`" + ` shows its leader.

With -o json it prints the body of GET /v1/shards (or /v1/shards/NAME), unchanged.`,
		Examples: `
			# are they spread evenly?
			peer shards
			# which host owns which shard?
			peer shards jobs`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
		Group:     groupLock,
		Page:      "leaders",
		Flags:     clientFlags(outputFlag()),
		Args:      []cmdline.Arg{{Name: "NAME", Optional: true, Complete: completeElections}},
		Run:       listAction(runShards),
	}
}

func runShards(inv *invocation) error {
	f, err := inv.outputFormat()
	if err != nil {
		return err
	}
	var all api.Shards
	var doc output.Document
	if len(inv.Args) == 0 {
		doc.Body, err = inv.request(http.MethodGet, "/v1/shards", nil, nil, &all)
		doc.ItemsKey = "elections"
		doc.FillTable = func(t *output.Table, wide bool) { drawElections(t, all, wide) }
		for _, election := range all.Elections {
			doc.Names = append(doc.Names, election.Name)
		}
	} else {
		all.Elections = make([]api.ShardSet, 1)
		election := &all.Elections[0]
		doc.Body, err = inv.request(http.MethodGet, "/v1/shards/"+api.PathSegment(inv.Args[0]), nil, nil, election)
		doc.ItemsKey = "shards"
		doc.FillTable = func(t *output.Table, _ bool) { drawShards(t, *election) }
		for _, s := range election.Shards {
			doc.Names = append(doc.Names, s.Node)
		}
	}
	if err != nil {
		return err
	}
	if len(all.Elections) == 0 && f.Kind == "table" {
		inv.Note("no election has candidates; start one with `peer elect --shards K NAME -- COMMAND`")
	}
	for _, election := range all.Elections {
		for _, h := range election.Hosts {
			if h.Ineligible != "" {
				inv.Note("%s is not eligible for %s: %s", output.Cell(h.Node), output.Cell(election.Name), output.Cell(cmp.Or(h.Reason, string(h.Ineligible))))
			}
		}
		if i := slices.IndexFunc(election.Shards, ownerHasFailed); i >= 0 {
			inv.Note("%s holds the lock of %s, but that host has failed; unless only its agent is down, nothing runs until the lock expires",
				output.Cell(election.Shards[i].Node), output.Cell(election.Name))
		}
		for _, c := range election.Conflicts {
			inv.Note("%s has %d shards, but a candidate on %s wants %d: start it with the same --shards",
				output.Cell(election.Name), len(election.Shards), output.Cell(c.Node), max(c.Shards, 1))
		}
	}
	noteSuspensions(inv, all.Elections)
	return inv.Print(f, doc)
}

// noteSuspensions explains the elections that lack an owner because they are suspended.
func noteSuspensions(inv *invocation, elections []api.ShardSet) {
	unowned := slices.DeleteFunc(slices.Clone(elections), func(e api.ShardSet) bool { return len(e.Unowned) == 0 })
	if len(unowned) == 0 {
		return
	}
	var status api.Status // unlike /v1/suspensions, it does not wait for a Redis that is down
	_, _ = inv.request(http.MethodGet, "/v1/status", nil, nil, &status)
	for _, s := range status.Suspensions {
		if slices.ContainsFunc(unowned, func(e api.ShardSet) bool { return e.Name == s.Name }) {
			inv.Note("%s is suspended: %s", output.Cell(s.Name), output.Cell(describe.Suspension(s, time.Now())))
		}
	}
}

func drawElections(t *output.Table, all api.Shards, wide bool) {
	t.SetHeader("NAME", "SHARDS", "UNOWNED", "SERVICE", "HOSTS")
	for _, election := range all.Elections {
		var hosts []string
		for _, h := range hostsAndOwners(election) {
			text := fmt.Sprintf("%s=%d", h.Node, h.Owned)
			if h.State != api.StateAlive {
				text += " (" + string(h.State) + ")"
			} else if h.Ineligible != "" {
				text += " (" + string(h.Ineligible) + ")"
			} else if h.Draining {
				text += " (draining)"
			}
			hosts = append(hosts, text)
		}
		list := output.JoinTruncated(hosts)
		style := output.Plain
		if wide {
			list = strings.Join(hosts, ", ")
		}
		if len(election.Unowned) > 0 || slices.ContainsFunc(election.Shards, ownerHasFailed) {
			style = output.Bad
		}
		t.Add(style, election.Name, strconv.Itoa(len(election.Shards)), strconv.Itoa(len(election.Unowned)), election.Service, list)
	}
}

func ownerHasFailed(s api.Shard) bool { return s.State == api.StateFailed }

// hostsAndOwners returns the hosts of election, including that of a leader which only Redis shows.
func hostsAndOwners(election api.ShardSet) []api.ShardHost {
	hosts := slices.Clone(election.Hosts)
	if len(election.Shards) != 1 || election.Shards[0].Node == "" {
		return hosts
	}
	leader := election.Shards[0]
	i, found := slices.BinarySearchFunc(hosts, leader.Node, func(h api.ShardHost, node string) int { return cmp.Compare(h.Node, node) })
	if !found {
		hosts = slices.Insert(hosts, i, api.ShardHost{Node: leader.Node, State: cmp.Or(leader.State, api.StateAlive)})
	}
	hosts[i].Owned = max(hosts[i].Owned, 1)
	return hosts
}

func drawShards(t *output.Table, election api.ShardSet) {
	t.SetHeader("SHARD", "OWNER", "FENCE", "FOR")
	for _, s := range election.Shards {
		if s.Since == nil {
			t.Add(output.Bad, strconv.Itoa(s.Shard), "-", "-", "-")
			continue
		}
		owner := s.Node
		if s.State != "" {
			owner += " (" + string(s.State) + ")"
		}
		style := output.Plain
		if ownerHasFailed(s) {
			style = output.Bad
		}
		t.Add(style, strconv.Itoa(s.Shard), owner, fmt.Sprint(s.Fence), output.FormatDuration(max(time.Since(*s.Since), 0)))
	}
}

func completeElections(call *cmdline.Call) []cmdline.Candidate {
	return agentCandidates(call, (*api.Client).Shards,
		func(s api.Shards) []api.ShardSet { return s.Elections },
		func(s api.ShardSet) cmdline.Candidate {
			return cmdline.Candidate{Word: s.Name, Description: fmt.Sprintf("shards: %d", len(s.Shards))}
		})
}
