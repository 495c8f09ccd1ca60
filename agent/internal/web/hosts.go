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

// troubleOfOwners is like troubleOfRun, for the owner in set whose host is in the worst state.
func (h hostStates) troubleOfOwners(set api.ShardSet) (state, note string) {
	for _, host := range set.Hosts {
		if host.Owned > 0 && h.trouble(host.Node) != "" && state != "failed" {
			state, note = h.describeTrouble(host.Node)
		}
	}
	return state, note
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
