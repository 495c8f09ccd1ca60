package lockinfo

import "time"

// The defaults of `peer job`. They let a job start, and keep running, across a Redis outage of two
// minutes. The agent allows for them when it reports on a failover.
const (
	JobTTL         = 5 * time.Minute // --ttl
	JobConnectWait = 2 * time.Minute // --connect-wait
)
