package agent

import "github.com/peerhq/peer/agent/api"

// ReceiveFromSelf passes body to a as a direct message from a itself.
func ReceiveFromSelf(a *Agent, body []byte) {
	a.membership.receive(a.membership.cluster.Self().Instance, body)
}

// These functions compute parts of the status, and need no running agent.
var (
	Verdict     = verdict
	CheckJoined = checkJoined
	NameCase    = nameCaseWarnings
	Unseen      = unseenMembers
)

// ServicesOf returns the cluster's services as a reports them.
func ServicesOf(a *Agent) api.Services {
	s, _ := a.membership.catalog.Services()
	return s
}
