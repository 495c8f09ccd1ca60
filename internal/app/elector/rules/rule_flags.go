package rules

// A rule is a bit that identifies one behaviour of the StateMachine. The simulation tests disable
// one rule at a time, to prove that they detect its absence. Outside tests all rules are enabled.
type rule uint

const (
	ruleUnownedShards rule = 1 << iota // all candidates wait for a shard that stays unowned
	ruleOnlyToWaiters                  // a lock holder hands over only to a candidate that is in the lock's queue
	ruleYieldToBetter                  // a drained or unhealthy lock holder hands over to a healthier waiter
	ruleGiveUpFailing                  // a shard whose worker keeps failing is left to other candidates
	ruleSlowFailures                   // failures count as consecutive even after long runs
	ruleFailingHost                    // a host whose workers all fail loses its shards
	ruleTrial                          // a failing host must succeed on one shard before it gets more shards
	ruleKeepOldest                     // a candidate with too many shards gives up the ones acquired last
	ruleIsolation                      // a candidate cut off from gossip hands over its service instances
	ruleShardCount                     // only candidates that agree on the number of shards run workers
	ruleDamping                        // handovers of a shard that bounces between candidates are delayed
)

func (m *StateMachine) enabled(r rule) bool { return m.disabled&r == 0 }
