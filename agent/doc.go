// Package agent implements the daemon that runs on each host in a cluster. It combines membership
// (package cluster), load balancing (package selector) and locks (package lockclient), and serves
// them on a local HTTP endpoint.
//
// [Start] returns a running agent. If it returns an error, it leaves nothing running. Call
// [Agent.Stop] to leave the cluster gracefully, or [Agent.Kill] to stop the agent as if it had
// crashed.
//
// # Implementation
//
// The cluster, selector and lockclient packages do not import one another; the agent connects them.
// It passes the eligible members to the selector and merges membership and lock events into one
// feed. It also combines the statistics from all three packages into one Status, which supplies the
// data for the status page, the command line and the metrics.
//
// Package internal/catalog indexes services and selects instances, and internal/feed stores events.
// The servers in internal/httpapi, internal/dns and internal/consul read from those two packages.
// The servers refuse to select instances until the agent has joined its cluster (see
// requireJoined). The file components.go lists all components in startup order.
package agent
