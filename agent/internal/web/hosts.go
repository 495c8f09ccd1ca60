package web

import "github.com/peerhq/peer/agent/api"

// hostStates has the state of each member by name. Redis keeps showing a holder until its lock
// expires, and the agent judges no plain locks, so only these states tell that the host of one is gone.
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

// worstTrouble returns the trouble of the one of nodes that is in the worst state, and a suffix for a note.
func (h hostStates) worstTrouble(nodes []string) (state, note string) {
	for _, node := range nodes {
		if h.trouble(node) != "" && state != "failed" {
			state, note = h.describeTrouble(node)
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
