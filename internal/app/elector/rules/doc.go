// Package rules is the state machine of one candidate in an election. It has no goroutine, clock or
// socket: a driver (package elector) reports events to a [StateMachine], and [StateMachine.Step]
// returns the actions to perform.
//
// An election assigns shards. Each shard has a lock in Redis, and the lock's holder runs a worker.
// A leader election has one shard, for which all candidates wait. Each shard goes through the
// phases
//
//	idle → waiting → granted → running → withdrawing → stopping → releasing → idle
//
// # The rules
//
// Eligibility (eligibility.go). A candidate is eligible unless it is drained, is unreachable by
// gossip, has workers that keep failing, or cannot reach Redis. It announces this eligibility by
// gossip, from which all candidates compute the same plan. It also writes its eligibility to the
// roster (the list of candidates in Redis, stored as a shared lock), so that candidates without
// gossip can read it.
//
// Plan (assign.go, plan.go). Shards are spread evenly over the candidates with the best eligibility.
// A candidate with too many gives up its newest. A shard that fails at its owner goes to another
// candidate, and no other shard moves for that.
//
// Waiting (shard.go). The planned owner of a shard and its backup (the candidate that takes over if
// the owner leaves) wait for its lock. All candidates wait for a shard that stays unowned.
//
// Yielding (yield.go). A holder gives a lock up only to a better candidate that is in its queue,
// so the last candidate keeps working.
//
// Failures (failures.go). If a worker fails twice in a row, its candidate leaves the shard to
// others. A host whose workers have all failed must first run one shard successfully (a trial)
// before it gets its share back.
//
// Shard count (admission.go). No worker starts unless its candidate is on the roster. The roster
// admits only candidates that agree on the number of shards.
//
// Suspension (events.go). While an operator has suspended the election, a candidate stops its workers
// and stays out of the queues, but remains a candidate.
//
// Mutual exclusion depends only on the lock, not on these rules: a worker runs only between the
// grant of its lock and the release or loss.
package rules
