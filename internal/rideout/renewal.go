package rideout

import "time"

// LeftAtRenewal returns how much of a lease is left when its renewal is due. majorityOf is redis.majority_of.
//
// A lease is normally renewed after a third of its time to live. With three servers or more, a holder that
// stops during a failover also has to wait out the pause, so it renews after an eighth. With the default time to
// live and grace period, a command then outlasts 8 s without Redis instead of 5 s, and a failover takes 6 to 7.5 s.
func LeftAtRenewal(ttl time.Duration, majorityOf int) (left time.Duration) {
	if majorityOf >= 3 {
		return ttl * 7 / 8
	}
	return ttl * 2 / 3
}
