// Package consul serves the part of Consul's HTTP API that reads services, so that
// Consul's clients find the services of a peer cluster without a change: Consul's own Go
// client, consul-template, Prometheus (consul_sd) and others.
//
//	/v1/catalog/services     /v1/catalog/service/{service}
//	/v1/catalog/nodes        /v1/catalog/node/{node}     /v1/catalog/datacenters
//	/v1/health/service/{service}     /v1/health/checks/{service}
//	/v1/health/node/{node}           /v1/health/state/{state}
//	/v1/catalog/node-services/{node}
//	/v1/agent/self     /v1/agent/services    /v1/agent/checks    /v1/agent/members
//	/v1/status/leader  /v1/status/peers
//
// The JSON is Consul's. So are blocking queries: index and wait, which is 5 minutes by
// default and 10 at most, plus a random part so that many clients do not return at the
// same time. So are the filters passing, tag, node-meta, near and filter (an expression
// over the fields of the answer). Round trips between other nodes are not known here, so
// near sorts only for this agent's own node; as in Consul, an unknown one changes nothing.
// A parameter that would change the meaning of the answer
// and is not supported here is refused. So is a filter with very large regular expressions.
//
// X-Consul-Index is never 0 and never falls, not even after a restart. It rises only when
// the requested answer changes: a client that waits for healthy web servers is not woken
// when an unhealthy one is added or removed.
//
// An agent that has not joined yet answers lists with status 503 and the text of a Consul
// without a leader. Clients then keep their old list, instead of taking the few services
// that the agent knows for all.
//
// Not supported are writes (register services with the peer), sessions, locks and the
// key-value store. A member that is not alive fails the check serfHealth. A service that
// drains is in maintenance mode. The datacenter is the cluster's label. There is no
// leader; clients that ask for it get the address of this peer.
//
// The package knows nothing about gossip: a Source says what runs where. New returns the
// routes; the server around them limits connections. Goroutines: one for each distinct
// blocking query, which waits for changes on behalf of all clients that sent it.
package consul
