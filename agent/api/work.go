package api

// WorkState is the agent's verdict on a job, an election or a shard. Only WorkOK and WorkRunning are evidence that
// the work gets done.
type WorkState string

// The states of all kinds of work.
const (
	WorkRunning     WorkState = "running"     // it holds its lock, and has renewed it recently
	WorkUnconfirmed WorkState = "unconfirmed" // it holds its lock, but nothing shows that its process still lives
	WorkSuspended   WorkState = "suspended"   // it does not start until it is resumed
	WorkPaused      WorkState = "paused"      // it may only be waiting for Redis to end its pause of locks
	WorkIdle        WorkState = "idle"        // it does not run and has not just succeeded, but nothing is expected of it now
)

// The further states of a job.
const (
	WorkOK        WorkState = "ok"        // its last run has succeeded, and it is not overdue
	WorkRetrying  WorkState = "retrying"  // an attempt has failed, and another is running or about to start
	WorkFailed    WorkState = "failed"    // see RunFailed
	WorkOverdue   WorkState = "overdue"   // see RunOverdue
	WorkUnwatched WorkState = "unwatched" // Redis has lost its runs, and it has not run since
	// WorkUndeclared means that no file of `peer cron` has the job any more, so nothing starts it. It keeps its deadline.
	WorkUndeclared WorkState = "undeclared"
)

// The further states of an election or a shard.
const (
	WorkUnowned      WorkState = "unowned"       // it has no owner, as during a failover
	WorkUnhealthy    WorkState = "unhealthy"     // its owner's check fails
	WorkFailing      WorkState = "failing"       // see RunFailing
	WorkStalled      WorkState = "stalled"       // see RunStalled; only an election has this state
	WorkNoCandidates WorkState = "no_candidates" // see RunNoCandidates; only an election has this state
)
