package rules

// A rule is one that the checker takes out, to show that it notices.
type rule uint

const (
	ruleOpenShards    rule = 1 << iota // everybody waits for a shard that stays unowned
	ruleOnlyToWaiters                  // a holder yields only to a candidate that waits
	ruleYieldToBetter                  // an ineligible holder yields to a better waiter
	ruleLeaveFailing                   // a shard that keeps failing is left to others
	ruleSlowFailures                   // a failure counts however long it takes
	ruleFailingHost                    // a host whose workers all fail is ineligible
	ruleTrial                          // a failing host proves itself on one shard
	ruleOldestStay                     // a candidate with too many shards gives up its newest
	ruleIsolation                      // a candidate with a service that others cannot find is ineligible
	ruleRoster                         // only one number of shards works at a time
	ruleDamping                        // a shard that keeps coming back is yielded less often
)

func (m *Machine) enabled(r rule) bool { return m.disabled&r == 0 }
