// Package churn searches for races between locking and shutting down.
//
// In each short episode, clients compete for one lock in a real Redis, through lockclient and
// through two agents. They cancel their calls and close their clients at random, and one of the
// agents may restart. The search passes if
//
//   - the lock never has two holders;
//   - Redis has no holder or waiter left after an episode;
//   - no stop of an agent waits for an unused connection;
//   - no goroutine is left at the end.
//
// PEER_TEST_SEED fixes the random choices, but not the scheduling of goroutines, so a failure may
// need several runs to repeat:
//
//	PEER_TEST_TIER=full PEER_TEST_SEED=1 go test -v ./testcluster/churn
package churn
