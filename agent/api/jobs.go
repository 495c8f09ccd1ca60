package api

import (
	"context"
	"time"
)

// Jobs answers GET /v1/jobs and /v1/jobs/{name}.
type Jobs struct {
	AsOf time.Time `json:"as_of"` // by the Redis server's clock, like all times of a Job
	Jobs []Job     `json:"jobs"`  // sorted by name
}

// Job is a periodic job that the agents watch.
type Job struct {
	Name  string    `json:"name"`
	State WorkState `json:"state"`
	// Unconfirmed says why nothing shows that Running still runs. State is then unconfirmed, unless the job has a problem.
	Unconfirmed string `json:"unconfirmed,omitempty"`
	// Schedule is the value of --expect without any CRON_TZ=: a cron expression, a duration or never. It is
	// empty if no run has stated one.
	Schedule string     `json:"schedule"`
	TimeZone string     `json:"time_zone"` // the zone of Schedule and NextDue, or empty
	Problem  RunProblem `json:"problem"`   // failed, overdue, unwatched or empty
	// Retrying is set while the last run has failed, which is no problem yet because another attempt follows.
	Retrying bool `json:"retrying,omitempty"`
	// Attempt and Attempts number the newest run, while the job is being retried and after a retry has succeeded.
	Attempt  int `json:"attempt,omitempty"`
	Attempts int `json:"attempts,omitempty"`
	// FailedAttempt replaces Attempt if the newest run is an attempt that has failed, and no other has followed in time.
	FailedAttempt int `json:"failed_attempt,omitempty"`

	// NotRunYet is set for a job of `peer cron` that is known only from its file.
	NotRunYet bool `json:"not_run_yet,omitempty"`
	// Undeclared is set if no file of `peer cron` has the job any more. State is then undeclared instead of ok.
	Undeclared bool `json:"undeclared,omitempty"`
	// Hosts has the first ten hosts whose `peer cron` has had the job in the last five minutes, and HostCount counts them all.
	Hosts     []string `json:"hosts,omitempty"`
	HostCount int      `json:"host_count,omitempty"`
	// Warnings has cron_error and cron_differs, if they may concern this job.
	Warnings []Warning `json:"warnings,omitempty"`

	LastSuccess *time.Time  `json:"last_success"` // when the last successful run ended
	NextDue     *time.Time  `json:"next_due"`     // null if that is unknown, or until a suspension without an end is over
	LastRun     *Run        `json:"last_run"`     // the newest run that is over
	Running     *Run        `json:"running"`
	Suspension  *Suspension `json:"suspension"`
}

// Jobs returns the watched jobs. It is no error if there are none.
func (c *Client) Jobs(ctx context.Context) (Jobs, error) {
	return get[Jobs](ctx, c, "/v1/jobs", nil, 0)
}
