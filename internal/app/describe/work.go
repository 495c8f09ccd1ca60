package describe

import (
	"fmt"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// A Tone selects the colour in which the commands and the status page show a state.
type Tone int

// The tones, worst last.
const (
	ToneGood Tone = iota
	ToneQuiet
	ToneWarn
	ToneBad
)

// ToneOf returns the tone of state. A state that this release does not know is not good.
func ToneOf(state api.WorkState) Tone {
	switch state {
	case api.WorkOK, api.WorkRunning:
		return ToneGood
	case api.WorkIdle, api.WorkSuspended:
		return ToneQuiet
	case api.WorkFailed, api.WorkOverdue, api.WorkUnowned, api.WorkUnhealthy, api.WorkFailing, api.WorkStalled, api.WorkNoCandidates:
		return ToneBad
	}
	return ToneWarn
}

// JobState returns the state of job, followed by the run and the suspension that it does not imply:
// "ok", "running on b" or "failed, unconfirmed on b, suspended".
func JobState(job api.Job) string {
	parts := []string{string(job.State)}
	if job.Running != nil {
		run := RunState(job)
		if run == job.State {
			parts = nil
		}
		parts = append(parts, string(run)+" on "+job.Running.Node)
	}
	if job.Suspension != nil && job.State != api.WorkSuspended {
		parts = append(parts, string(api.WorkSuspended))
	}
	return strings.Join(parts, ", ")
}

// RunState returns the state of job.Running, which a problem of the job may hide in job.State.
func RunState(job api.Job) api.WorkState {
	if job.Unconfirmed != "" {
		return api.WorkUnconfirmed
	}
	return api.WorkRunning
}

// Attempt says how far a job with --attempts has got, or returns "".
func Attempt(job api.Job) string {
	attempt := fmt.Sprintf("attempt %d of %d", job.Attempt, job.Attempts)
	switch {
	case job.FailedAttempt > 0 && job.FailedAttempt >= job.Attempts:
		return fmt.Sprintf("all %d attempts have failed", job.Attempts)
	case job.FailedAttempt > 0:
		return fmt.Sprintf("attempt %d of %d has failed, and no other has begun", job.FailedAttempt, job.Attempts)
	case job.Attempt == 0:
		return ""
	case job.Running != nil:
		return attempt
	case job.Retrying:
		return attempt + " has failed, and another follows"
	}
	return "succeeded at " + attempt
}

// These clauses explain api.Job's fields of the same names.
const (
	Undeclared = "no file of peer cron declares it any more"
	NotRunYet  = "has not run yet"
)

// Hosts lists the hosts whose `peer cron` calls job, or returns "".
func Hosts(job api.Job) string {
	list := strings.Join(job.Hosts, ", ")
	if more := job.HostCount - len(job.Hosts); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return list
}
