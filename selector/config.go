package selector

import "time"

// Config configures a Selector. ID is required; the zero value of any other field means
// its default. Selector.Set and Selector.Change call the function fields, which must be quick
// and must not call the selector. A turn is one pick.
type Config[T any] struct {
	// ID returns the ID of a peer. A value with the same ID replaces the old one and
	// keeps its position in the rotation.
	ID func(T) string

	// Seed determines the order of the rotation, and where it begins. With the same seed and the
	// same peers both are the same after a restart. A server may use its name; a program that picks
	// a few times and ends must leave it empty, or each run picks the same peers. Default: random.
	Seed string

	// Policy is the rule for picking peers. Default: RoundRobin.
	Policy Policy

	// Weight returns a peer's share of the turns, relative to the others. A peer with a
	// weight below 1 is a last resort: it is picked only if no other peer is left. Ratios
	// between weights are capped at a few thousand.
	// RoundRobin ignores weights. Default: 1 for all.
	Weight func(T) int

	// Standby reports whether a peer is a last resort, whatever its weight. Default: none is.
	Standby func(T) bool

	// RTT returns the round-trip time to a peer for Nearest, 0 if it is unknown. For an
	// unknown time, Nearest uses the latency passed to Selector.Report, as of the last change of
	// peers. A peer with neither counts as the farthest. Default: Nearest uses only the reported
	// latency, updated every second, and also tries peers without reports.
	RTT func(T) time.Duration

	// Zone returns the zone of a peer, and Home is the zone of this client. Peers at home,
	// that is, in the zone Home, are preferred, except under Nearest. Default: no zones.
	Zone func(T) string
	Home string
	// HomeEnough is the number of live peers that the home zone needs to get all turns. With
	// fewer, other zones get turns in proportion to the shortfall: a third of all turns, if
	// HomeEnough is 3 and 2 peers are live.
	// Default: 70 % of the peers at home, including those that cool down or are a last
	// resort. See also SetHome.
	HomeEnough int

	// Self is the ID of the peer that is this client itself, and SelfRule says whether it
	// is picked. Default: it is a peer like any other.
	Self     string
	SelfRule SelfRule

	// Cooldown is how long a failing peer is avoided. The time doubles with each further
	// cool-down in a row, up to a factor of 32. A successful request ends a cool-down early.
	// If Cooldown is negative, no peer cools down. Default: 1 s.
	Cooldown time.Duration
	// MaxCooling is the share of the peers that may cool down at a time, rounded down.
	// So by default a selector's only peer never cools down. If MaxCooling is negative, the share is
	// 0. Default: 0.5.
	MaxCooling float64

	// SlowStart is how long a new peer's weight takes to grow from 10 % to 100 %. It does
	// not apply to the peers of the first Set, or to picks by key. Default: 0, no slow start.
	SlowStart time.Duration

	// Overflow lets the keys of a busy peer go to the next peer under ByKey, which protects a cache
	// from a hot key; see [Selector.NextFor]. Other policies ignore it. Default: a key stays with its
	// peer however busy that peer is, as sessions need.
	Overflow bool
}

func (c Config[T]) withDefaults() Config[T] {
	if c.Cooldown == 0 {
		c.Cooldown = time.Second
	}
	if c.MaxCooling == 0 {
		c.MaxCooling = 0.5
	}
	c.MaxCooling = min(max(c.MaxCooling, 0), 1)
	return c
}
