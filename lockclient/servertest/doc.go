// Package servertest tests package lockclient from outside, against whole deployments of Redis:
// faults and failovers, Sentinel, Cluster, TLS and ACLs, hosted setups, the caller's own client,
// and the linearizability of histories. It has only tests. Those with a real server need the tier ci:
//
//	PEER_TEST_TIER=ci go test ./lockclient/servertest
package servertest
