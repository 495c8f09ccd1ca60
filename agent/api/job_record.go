package api

import (
	"context"
	"time"
)

// JobRecordVersion is the format of a JobRecord in Redis. A new version may only add fields, so every release reads
// every version. Version 1 lacks JobCommand.Line.
const JobRecordVersion = 2

// JobRecord is what the hosts of a `peer job` know of its runs. It is stored beside the job's lock, and does not
// depend on the history.
type JobRecord struct {
	Version  int    `json:"version"`
	Schedule string `json:"schedule,omitempty"`  // the cron expression of the last scheduled run, as it was typed
	TimeZone string `json:"time_zone,omitempty"` // the zone in which that run read it
	TTLMS    int64  `json:"ttl_ms,omitempty"`    // the time to live of that run's lock
	// Last is the newest run of any kind.
	Last JobRun `json:"last"`
	// Taken has the newest attempt of each of the last scheduled times, in the order in which they were taken.
	Taken []JobRun `json:"taken,omitempty"`
	// Failers are the hosts on which the job has failed and has not succeeded since, the most recent last.
	Failers []string `json:"failers,omitempty"`
}

// JobRun is one run in a JobRecord.
type JobRun struct {
	Due      time.Time `json:"due,omitzero"`       // the scheduled time; missing for a run by hand or with --at-least
	Next     time.Time `json:"next,omitzero"`      // the scheduled time after Due
	ByHand   bool      `json:"by_hand,omitempty"`  // it was started with --now
	Attempt  int       `json:"attempt,omitempty"`  // counts the runs of Due, from 1
	Attempts int       `json:"attempts,omitempty"` // its --attempts
	Node     string    `json:"node"`
	Earlier  []string  `json:"earlier,omitempty"` // the hosts of the earlier attempts
	Fence    uint64    `json:"fence"`
	// FirstFence is the fence of the first attempt.
	FirstFence uint64 `json:"first_fence,omitempty"`
	// Outcome stays running if the run has vanished, which shows in that its fence no longer holds the lock.
	Outcome  RunOutcome `json:"outcome"`
	ExitCode int        `json:"exit_code,omitempty"`
	Reason   string     `json:"reason,omitempty"`
	Ended    time.Time  `json:"ended,omitzero"` // by the Redis server's clock
	Command  JobCommand `json:"command,omitzero"`
}

// JobCommand tells two jobs with one name apart. Its digests are too short to confirm a guessed password.
type JobCommand struct {
	UID   int    `json:"uid"`
	Exact string `json:"exact"` // the digest of the arguments
	// Loose has digests that leave out what usually differs between hosts. One match is enough.
	Loose []string `json:"loose,omitempty"`
	// Line replaces Loose for a line of `peer cron`. Such a line is never compared with a `peer job` on another host,
	// because the hosts move a job into the file one at a time.
	Line []string `json:"line,omitempty"`
}

// JobState answers GET /v1/jobs/{name}/record. Its fields were read at one instant.
type JobState struct {
	Record *JobRecord `json:"record"` // null if the job has none
	Hold   *LockHold  `json:"hold"`   // null if the job's lock is free
	Now    time.Time  `json:"now"`    // by the Redis server's clock
	Node   string     `json:"node"`   // the name under which this agent's host holds locks
	// Suspension is the job's newest one, even if it has ended. It was read just after the other fields.
	Suspension  *Suspension `json:"suspension,omitempty"`
	IsSuspended bool        `json:"is_suspended,omitempty"` // Suspension is in force
}

// JobState returns the record that `peer job` keeps for name.
func (c *Client) JobState(ctx context.Context, name string) (JobState, error) {
	return get[JobState](ctx, c, "/v1/jobs/"+PathSegment(name)+"/record", nil, 0)
}
