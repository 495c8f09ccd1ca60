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
Lists the elections: their state, how many shards each has, how many of them have no owner, and how
many each host owns. In an election without shards, the leader is shown as the owner of shard 0.
With NAME it lists each shard of that election: its owner, its fencing token, for how
long it has had that owner, and its state; -o name prints only the owners.
A host whose candidate is not eligible is marked, and a note gives the reason.

A leader or a shard has one of these states, and an election has the worst one of its shards:

  running       its owner holds the lock, and keeps renewing it
  unconfirmed   its owner holds the lock, but nothing shows that its process still lives
  unhealthy     its owner's check fails
  unowned       it has no owner, as during a failover
  failing       its command keeps crashing or hanging
  stalled       the election has had no working owner for 25 s
  suspended     it does not start until it is resumed
  paused        it may only be waiting for a new Redis primary

The data comes from gossip, so an election is missing if none of its candidates has an agent.
` + "`peer locks`" + ` shows its leader.

With -o json it prints the body of GET /v1/shards (or /v1/shards/NAME), unchanged.`,
		Examples: `
			# are they spread evenly?
			peer shards
			# which host owns which shard?
			peer shards jobs`,
		ExitCodes: []int{exit.Negative, exit.Unavailable, exit.Refused},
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
		if i := slices.IndexFunc(election.Shards, func(s api.Shard) bool { return s.Unconfirmed != "" }); i >= 0 {
			shard := election.Shards[i]
			inv.Note("%s may no longer run on %s: %s", output.Cell(election.Name), output.Cell(shard.Node), output.Cell(shard.Unconfirmed))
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
	t.SetHeader("NAME", "SHARDS", "UNOWNED", "STATE", "SERVICE", "HOSTS")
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
		if wide {
			list = strings.Join(hosts, ", ")
		}
		t.Add(styleOf(election.State), election.Name, strconv.Itoa(len(election.Shards)), strconv.Itoa(len(election.Unowned)),
			string(election.State), election.Service, list)
	}
}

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
	t.SetHeader("SHARD", "OWNER", "FENCE", "FOR", "STATE")
	for _, s := range election.Shards {
		if s.Since == nil {
			t.Add(styleOf(s.WorkState), strconv.Itoa(s.Shard), "-", "-", "-", string(s.WorkState))
			continue
		}
		owner := s.Node
		if s.State != "" {
			owner += " (" + string(s.State) + ")"
		}
		held := output.FormatDuration(max(time.Since(*s.Since), 0))
		t.Add(styleOf(s.WorkState), strconv.Itoa(s.Shard), owner, fmt.Sprint(s.Fence), held, string(s.WorkState))
	}
}

func completeElections(call *cmdline.Call) []cmdline.Candidate {
	return agentCandidates(call, (*api.Client).Shards,
		func(s api.Shards) []api.ShardSet { return s.Elections },
		func(s api.ShardSet) cmdline.Candidate {
			return cmdline.Candidate{Word: s.Name, Description: fmt.Sprintf("shards: %d", len(s.Shards))}
		})
}
