package agent

import "github.com/peerhq/peer/agent/api"

// ReceiveFromSelf delivers body to the agent as if it had sent itself a direct message.
func ReceiveFromSelf(a *Agent, body []byte) {
	a.membership.receive(a.membership.cluster.Self().Instance, body)
}

// ServicesOf returns the cluster's services as the agent sees them.
func ServicesOf(a *Agent) api.Services {
	s, _ := a.membership.catalog.Services()
	return s
}
