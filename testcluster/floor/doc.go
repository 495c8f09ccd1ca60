// Package floor tests that package cluster never does worse than its baseline, the memberlist
// library on which it is built.
//
// The main test combines each network environment with each fault or announced change. Each
// combination runs five members in virtual time, nine times with package cluster and with bare
// memberlist in its default LAN configuration, without compression. It passes if
//
//   - every observer sees the expected member state within a time limit, and keeps seeing it;
//   - that happens no later than with memberlist, if memberlist has such a state (in one
//     combination, a TCP handshake later);
//   - no member stops selecting a healthy member that it can reach.
//
// That test is a search, because memberlist draws numbers that no seed fixes. The gate runs
// TestChangesReachMembersInEveryNetworkEnvironment, the combinations that do not depend on them.
//
// With -v the search prints the times as a Markdown table:
//
//	PEER_TEST_TIER=long go test -v -timeout 0 ./testcluster/floor
//	PEER_TEST_TIER=long go test -v ./testcluster/floor -run 'TestFloor/^no_UDP$/power_loss'
//
// PEER_TEST_LOG=1 adds the logs of all members.
package floor
