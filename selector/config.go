package selector

import "time"

// Config configures a Selector. ID is required; the zero value of any other field means
// its default. Set and Change call the functions, which must be quick and must not call
// the selector.
type Config[T any] struct {
	// ID returns the ID of a peer. A value with the same ID replaces the old one and
	// keeps its place.
	ID func(T) string

	// Seed is the name of this client. Clients with different seeds have different
	// orders. With the same seed and the same peers the order is the same after a
	// restart. Default: random.
	Seed string

	// Policy is the rule for picking peers. Default: RoundRobin.
	Policy Policy

	// Weight returns a peer's share of the turns, relative to the others. A peer with a
	// weight below 1 is a last resort. Ratios above some thousands are reduced.
	// RoundRobin ignores weights. Default: 1 for all.
	Weight func(T) int

	// Standby reports whether a peer is a last resort. Default: none is.
	Standby func(T) bool

	// RTT returns the round-trip time to a peer for Nearest, 0 if it is unknown. Then the
	// reported latency is used, as of the last change of peers; without reports the peer is
	// the farthest. Default: only the reported latency is used, updated every second, and
	// peers without reports are tried too.
	RTT func(T) time.Duration

	// Zone returns the zone of a peer, and Home is the zone of this client. Peers at home
	// are preferred, except under Nearest. Default: no zones.
	Zone func(T) string
	Home string
	// HomeEnough is how many live peers at home can do all the work. If there are fewer,
	// other zones get the missing part of the turns: with 2 of 3, one turn in three.
	// Default: 70 % of the peers at home, including those that cool down or are a last
	// resort. See also SetHome.
	HomeEnough int

	// Self is the ID of the peer that is this client itself, and SelfRule says whether it
	// is picked. Default: it is a peer like any other.
	Self     string
	SelfRule SelfRule

	// Cooldown is how long a failing peer is avoided. The time doubles with each relapse,
	// up to 32 times, and ends early with a successful request. Negative: failures have
	// no effect. Default: 1 s.
	Cooldown time.Duration
	// MaxCooling is the share of the peers that may cool down at a time, rounded down:
	// with the default a single peer never does. Negative: none. Default: 0.5.
	MaxCooling float64

	// SlowStart is how long a new peer's weight grows from a tenth to the whole. It does
	// not apply to the peers of the first Set, or to picks by key. Default: 0, no slow start.
	SlowStart time.Duration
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
