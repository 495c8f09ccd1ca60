// Package robustness throws overlapping faults at the cluster of the manual's first page, or at the same
// hosts with one Redis. It checks that the locks stay exclusive and that the work keeps running.
//
// The package itself does no I/O. A [Plan] lists the faults, a [History] records what happened, and
// [Check] returns the promises that the history breaks. Its Linux tests run plans on three network
// namespaces with real binaries. testcluster/README.md says how to run them, and what is not checked.
package robustness

import "time"

// The timings of the cluster. They are shorter than the defaults, so that a run sees more failovers.
const (
	TTL             = 6 * time.Second // of every lock but the private ones
	DownAfter       = 2 * time.Second // Sentinel's down-after-milliseconds
	FailoverTimeout = 6 * time.Second // Sentinel's failover-timeout
	JobPeriod       = 12 * time.Second
	JobAtLeast      = JobPeriod / 2
	// PrivateTTL outlasts the time that a withdrawal gets, so that a lock which is left behind shows.
	PrivateTTL = 12 * time.Second
)

// Hosts are the names of the three hosts. The first runs the first primary.
var Hosts = []string{"a", "b", "c"}

// The work on each host. Each name is that of a unit and of its lock.
const (
	Leader    = "leader"
	Shards    = "shards" // the locks are shards/0 to shards/2
	Queued    = "queued"
	Polled    = "polled"
	Semaphore = "semaphore"
	Python    = "python"
	Node      = "node"
	Job       = "job"
	Private   = "private" // the lock private/HOST, which only that host asks for, through its agent
	Crowd     = "crowd"   // many callers in one program, whose calls fill batches; it checks its locks itself
)

// SemaphoreSlots is the number of holders that the semaphore allows.
const SemaphoreSlots = 2
