package web_test

import (
	"slices"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
)

// Host c holds the lock of the election cron. Every page shows the state of c, wherever the agent has learnt that.
func TestLeaderIsShownInTheStateOfItsHost(t *testing.T) {
	term := runBetween("cron", "c", 15, 0, api.RunRunning, 0, "")
	ledBy := func(hosts ...api.ShardHost) []api.ShardSet {
		return []api.ShardSet{{Name: "cron", Shards: []api.Shard{owner(0, term)}, Hosts: hosts}}
	}
	for source, sets := range map[string][]api.ShardSet{
		"gossip":                 ledBy(candidate("b", 0), candidate("c", 1)),
		"the lock":               ledBy(candidate("b", 0), candidate("c", 0)),
		"the lock, no candidate": ledBy(candidate("b", 0)),
		"the history":            nil,
	} {
		for _, state := range []api.State{api.StateSuspect, api.StateFailed} {
			s := web.Snapshot{
				Status:            api.Status{AsOf: asOf},
				Members:           api.Members{Members: []api.Member{{Name: "b", State: api.StateAlive}, {Name: "c", State: state}}},
				Shards:            api.Shards{Elections: sets},
				Locks:             api.Locks{Locks: []api.Lock{{Name: "cron", Holder: &api.LockHolder{Node: "c"}}}},
				History:           api.History{Runs: []api.Run{term}},
				RecordedElections: web.ElectionIndex{"cron": 1},
			}
			row := web.NewView(s).Elections.Rows[0]
			lane := row.Lanes[slices.IndexFunc(row.Lanes, func(l web.Lane) bool { return l.Name == "c" })]
			if row.State != string(state) || lane.State != string(state) || !row.Open {
				t.Errorf("leader from %s: the row is %s (open: %v) and its lane is %s, want both %s and open", source, row.State, row.Open, lane.State, state)
			}
			if isRunning := lane.Bars[0].Kind == "running"; isRunning == (state == api.StateFailed) {
				t.Errorf("leader from %s on a %s host: its term is drawn as %s", source, state, lane.Bars[0].Kind)
			}
			for _, kind := range []web.Kind{web.KindElection, web.KindLock} {
				s.Query = web.Query{Kind: kind, Name: "cron"}
				if got := web.NewView(s).Detail.State; got != string(state) {
					t.Errorf("leader from %s: the page of the %s is %s, want %s", source, kind, got, state)
				}
			}
		}
	}
}
