// Package consul serves the part of Consul's HTTP API that registers and finds services, so
// that programs written for Consul work with a peer cluster without a change. routes.go lists
// the paths. The manual's page "consul" lists the differences, and a test in clienttest compares
// that list with the answers of the real Consul.
//
// Writes go to this host's service registry, which applies its own validation, ownership rules
// and limits. A rejected write changes nothing. Requests for features that peer lacks (script
// checks, the key-value store, sessions, Connect) are rejected with a hint at an alternative.
//
// Reads come from a Source; the package knows nothing about gossip. Responses use Consul's JSON.
// Blocking queries work as in Consul: ?index and ?wait, which is 5 minutes by default and 10 at
// most, plus jitter so that many clients do not return at the same time. The filters passing,
// tag, node-meta, near and filter (an expression over the fields of the response) are supported.
// An unsupported parameter that would change the meaning of the response is rejected, and so is
// a filter with very large regular expressions.
//
// X-Consul-Index is never 0 and never decreases, not even after a restart. It increases whenever
// the unfiltered data behind a response changes. For a service that data is its instances, for a
// node everything on the node, and for the lists of all services and all checks every instance.
// Each agent has its own indexes.
//
// An agent that has not joined yet responds to list requests with status 503 and Consul's "No
// cluster leader" text. Clients then keep their old list, instead of mistaking the few services
// that the agent knows for the whole catalog.
//
// Goroutines: one for each distinct blocking query, which waits for changes on behalf of all
// clients that sent it.
package consul
