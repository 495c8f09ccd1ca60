package web

import "github.com/peerhq/peer/agent/api"

// hostStates has the state of each member by name. Redis keeps showing a holder until its lock
// expires, so only these states tell that its host is gone.
type hostStates map[string]api.State

func newHostStates(members api.Members) hostStates {
	states := hostStates{}
	for _, m := range members.Members {
		if states[m.Name] != api.StateAlive { // if two members have one name, prefer the live one
			states[m.Name] = m.State
		}
	}
	return states
}

// trouble returns the state of the member called node if that is failed or suspect, or else "". An
// agent that has left is no trouble, because commands that use Redis directly keep running.
func (h hostStates) trouble(node string) string {
	if state := string(h[node]); isProblem(state) {
		return state
	}
	return ""
}

// troubleOfRun returns the trouble of the host of a run that has not ended, and a suffix for its note.
func (h hostStates) troubleOfRun(r api.Run) (state, note string) {
	if r.Outcome != api.RunRunning {
		return "", ""
	}
	return h.describeTrouble(r.Node)
}

// troubleOfRuns is like troubleOfRun, for the one of runs whose host is in the worst state.
func (h hostStates) troubleOfRuns(runs []api.Run) (state, note string) {
	var nodes []string
	for _, r := range runs {
		if r.Outcome == api.RunRunning {
			nodes = append(nodes, r.Node)
		}
	}
	return h.worstTrouble(nodes)
}

// troubleOfOwners is like troubleOfRun, for the owner in set whose host is in the worst state.
func (h hostStates) troubleOfOwners(set api.ShardSet) (state, note string) {
	return h.worstTrouble(ownersOf(set))
}

// worstTrouble is like troubleOfRun, for the one of nodes that is in the worst state.
func (h hostStates) worstTrouble(nodes []string) (state, note string) {
	for _, node := range nodes {
		if h.trouble(node) != "" && state != "failed" {
			state, note = h.describeTrouble(node)
		}
	}
	return state, note
}

// ownersOf returns the hosts that own something in set, possibly more than once. Shards names only one of
// several concurrent leaders, and Hosts does not count a leader that only Redis shows.
func ownersOf(set api.ShardSet) (nodes []string) {
	for _, shard := range set.Shards {
		if shard.Node != "" {
			nodes = append(nodes, shard.Node)
		}
	}
	for _, host := range set.Hosts {
		if host.Owned > 0 {
			nodes = append(nodes, host.Node)
		}
	}
	return nodes
}

func (h hostStates) describeTrouble(node string) (state, note string) {
	state = h.trouble(node)
	if state == "" {
		return "", ""
	}
	return state, "; host " + state
}

// worseState returns the state that comes first in stateOrder.
func worseState(a, b string) string {
	if stateOrder[b] < stateOrder[a] {
		return b
	}
	return a
}
