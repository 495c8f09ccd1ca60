package agent

import "github.com/peerhq/peer/agent/api"

// ReceiveFromSelf passes body to a as a report of its own callers.
func ReceiveFromSelf(a *Agent, body []byte) { a.node.receive(a.node.cluster.Self().Instance, body) }

// The rules of the status, which need no agent.
var (
	Verdict     = verdict
	CheckJoined = checkJoined
	NameCase    = nameCaseWarnings
	Unseen      = unseenMembers
)

// ServicesOf returns what a tells of the services of the cluster.
func ServicesOf(a *Agent) api.Services {
	s, _ := a.node.catalog.Services()
	return s
}
