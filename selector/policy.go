package selector

import (
	"fmt"
	"strings"
)

// Policy is the rule by which a selector picks a peer. A turn is one pick.
type Policy int

const (
	// RoundRobin gives each peer the same number of turns. It ignores weights.
	RoundRobin Policy = iota
	// Weighted gives turns in proportion to [Config].Weight, evenly spaced: a peer with
	// twice the weight gets twice as many turns, as far apart as the weights allow.
	Weighted
	// LeastLoaded draws two peers by weight and picks the one with less load for its
	// weight. The load combines the requests in flight, from [Selector.Take] to [Turn.Done],
	// with the load that the peer reports, see [Selector.SetLoads]. If neither is known,
	// LeastLoaded is like Random.
	LeastLoaded
	// Random draws one peer by weight.
	Random
	// ByKey picks the peer that a key belongs to, see [Selector.NextFor]. With zones,
	// keys belong to peers in the client's own zone while that zone has enough live peers.
	// Without a key, ByKey is like RoundRobin.
	ByKey
	// Nearest is round robin among the peers with the shortest round-trip times: those within
	// 25 % or 250 µs, whichever is more, of the shortest one.
	Nearest
	// Fastest draws three peers by weight and picks the one that will probably answer
	// first. The estimate uses reported latencies and failures, mainly of the last 10 s, and
	// the number of requests in flight. So use [Selector.Take] and [Turn.Done].
	Fastest
)

var policyNames = [...]string{"round_robin", "weighted", "least_loaded", "random", "by_key", "nearest", "fastest"}

// String returns the policy's name: round_robin, weighted, least_loaded,
// random, by_key, nearest, fastest.
func (p Policy) String() string {
	if p < 0 || int(p) >= len(policyNames) {
		return fmt.Sprintf("Policy(%d)", int(p))
	}
	return policyNames[p]
}

// isRandom reports whether p picks at random.
func (p Policy) isRandom() bool { return p == LeastLoaded || p == Random || p == Fastest }

// ParsePolicy is the inverse of String.
func ParsePolicy(name string) (Policy, error) {
	for p, s := range policyNames {
		if s == name {
			return Policy(p), nil
		}
	}
	return 0, fmt.Errorf("unknown policy %q: want one of %s", name, strings.Join(policyNames[:], ", "))
}

// SelfRule says whether a client that is also one of the peers (Config.Self) picks itself.
type SelfRule int

const (
	// SelfIncluded treats the client like any other peer.
	SelfIncluded SelfRule = iota
	// SelfLast makes the client a last resort.
	SelfLast
	// SelfNever never picks the client.
	SelfNever
)

// Tier is the priority class of a peer. A peer is picked only if no peer of an earlier tier is
// left, or if the caller excludes all of them.
type Tier int

const (
	// Live is the tier of healthy peers.
	Live Tier = iota
	// Cooling is the tier of peers whose requests failed recently, see [Selector.Report].
	Cooling
	// LastResort is the tier of peers with a weight below 1, of peers for which Config.Standby
	// returns true, and of the client itself under SelfLast.
	LastResort
)

// String returns live, cooling or last_resort.
func (t Tier) String() string {
	switch t {
	case Live:
		return "live"
	case Cooling:
		return "cooling"
	case LastResort:
		return "last_resort"
	}
	return fmt.Sprintf("Tier(%d)", int(t))
}
