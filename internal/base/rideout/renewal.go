package rideout

import "time"

// LeftAtRenewal returns how much of a lease is left when its renewal is due.
//
// A lease is renewed after an eighth of its time to live. With the default time to live and grace period, a
// command then outlasts 8 s without Redis, and a failover under Sentinel takes 6 to 7.5 s.
func LeftAtRenewal(ttl time.Duration) (left time.Duration) { return ttl * 7 / 8 }
