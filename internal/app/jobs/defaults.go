package jobs

import "time"

// The defaults of `peer job`. They let a job start, and keep running, across a Redis outage of two
// minutes. The agent allows for them when it reports on a failover.
const (
	DefaultTTL         = 5 * time.Minute // --ttl
	DefaultConnectWait = 2 * time.Minute // --connect-wait
)
