// Package agent implements the daemon that runs on each host of a cluster. It combines membership
// (package cluster), load balancing (package selector) and locks (package lockclient), and serves
// them on a local HTTP endpoint.
//
// Those three packages do not import one another. The agent passes the eligible members
// to the selector, merges the events of members and locks into one feed, and combines
// the statistics of all three in one Status, on which the status page, the command line
// and the metrics are based.
//
// Package internal/catalog indexes the services and picks instances; internal/feed
// keeps the events. The servers in internal/httpapi, dns and consul read from them.
// They refuse to select instances before this agent has joined (see requireJoined).
// parts.go lists all components in the order in which they start.
//
// Start returns a running agent, or an error with nothing left running. Stop leaves the
// cluster gracefully. Kill ends the agent like a crash.
package agent
