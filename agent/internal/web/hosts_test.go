package web_test

import (
	"slices"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

// Host c holds the lock of the election cron. Every page shows the agent's verdict, wherever the agent has learnt of c.
func TestLeaderIsShownInTheStateThatTheAgentGives(t *testing.T) {
	term := runBetween("cron", "c", 15, 0, api.RunRunning, 0, "")
	for source, hosts := range map[string][]api.ShardHost{
		"gossip":                 {candidate("b", 0), candidate("c", 1)},
		"the lock":               {candidate("b", 0), candidate("c", 0)},
		"the lock, no candidate": {candidate("b", 0)},
		"the history":            nil,
	} {
		for state, icon := range map[api.WorkState]string{api.WorkUnconfirmed: "suspect", api.WorkUnhealthy: "failed"} {
			leader := owner(0, term)
			leader.WorkState = state
			sets := []api.ShardSet{{Name: "cron", State: state, Shards: []api.Shard{leader}, Hosts: hosts}}
			s := web.Snapshot{
				Status:            api.Status{AsOf: asOf},
				Members:           api.Members{Members: []api.Member{{Name: "b", State: api.StateAlive}, {Name: "c", State: api.StateAlive}}},
				Locks:             api.Locks{Locks: []api.Lock{{Name: "cron", Holder: &api.LockHolder{Node: "c"}}}},
				History:           api.History{Runs: []api.Run{term}},
				RecordedElections: web.ElectionIndex{"cron": 1},
				RecordedShards:    sets,
			}
			if hosts != nil {
				s.Shards.Elections = sets
			}
			row := web.NewView(s).Elections.Rows[0]
			lane := row.Lanes[slices.IndexFunc(row.Lanes, func(l web.Lane) bool { return l.Name == "c" })]
			if row.State != icon || lane.State != icon || !row.Open {
				t.Errorf("leader from %s: the row is %s (open: %v) and its lane is %s, want both %s and open", source, row.State, row.Open, lane.State, icon)
			}
			if isRunning := lane.Bars[0].Kind == "running"; isRunning == (state == api.WorkUnconfirmed) {
				t.Errorf("%s leader from %s: its term is drawn as %s", state, source, lane.Bars[0].Kind)
			}
			for _, kind := range []web.Kind{web.KindElection, web.KindLock} {
				s.Query = web.Query{Kind: kind, Name: "cron"}
				if got := web.NewView(s).Detail.State; got != icon {
					t.Errorf("leader from %s: the page of the %s is %s, want %s", source, kind, got, icon)
				}
			}
		}
	}
}

func TestVanishedLeaderWithoutASuccessorIsDatedByItsStart(t *testing.T) {
	row := web.NewView(web.Snapshot{
		Status: api.Status{AsOf: asOf}, RecordedElections: web.ElectionIndex{"cron": 1},
		History: api.History{Runs: []api.Run{runBetween("cron", "c", 15, 0, api.RunVanished, 0, "")}},
	}).Elections.Rows[0]
	if want := "after 11:45:00 c vanished: it never reported an end"; row.Latest != want {
		t.Errorf("Latest = %q, want %q", row.Latest, want)
	}
}

func TestShardsThatShareAFenceKeepTheirOwnStates(t *testing.T) {
	terms := []api.Run{runBetween("mail/0", "a", 15, 0, api.RunRunning, 0, ""), runBetween("mail/1", "a", 15, 0, api.RunRunning, 0, "")}
	set := api.ShardSet{Name: "mail", State: api.WorkUnhealthy, Shards: []api.Shard{owner(0, terms[0]), owner(1, terms[1])}, Hosts: []api.ShardHost{candidate("a", 2)}}
	set.Shards[0].WorkState = api.WorkUnhealthy
	v := web.NewView(web.Snapshot{
		Query: web.Query{Kind: web.KindElection, Name: "mail"}, Status: api.Status{AsOf: asOf},
		Shards: api.Shards{Elections: []api.ShardSet{set}}, History: api.History{Runs: terms},
	})
	if runs := v.Detail.Tables[1].Rows; runs[0].State != "failed" || runs[1].State != "alive" {
		t.Errorf("the runs are %s and %s, want failed and alive", runs[0].State, runs[1].State)
	}
}
