package expected

import (
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/ledger"
)

// Jobs returns the periodic jobs, judged as in Status.
func (s Snapshot) Jobs() api.Jobs {
	out := api.Jobs{AsOf: s.At, Jobs: []api.Job{}}
	callers := s.crontabs.Callers()
	for _, n := range s.Names {
		if n.Kind == ledger.KindPeriodic {
			job := s.job(n)
			s.addFileFacts(&job, n, callers[n.Name])
			job.State = s.stateOfJob(n, job)
			out.Jobs = append(out.Jobs, job)
		}
	}
	return out
}

// stateOfJob returns the state of n, of which job has the facts. The first case that applies wins.
func (s Snapshot) stateOfJob(n Name, job api.Job) api.WorkState {
	unexcused, _ := n.judge(s.At)
	switch {
	case job.Problem != "":
		return api.WorkState(job.Problem)
	case job.Unconfirmed != "":
		return api.WorkUnconfirmed
	case job.Retrying:
		return api.WorkRetrying
	case job.Running != nil:
		return api.WorkRunning
	case job.Suspension != nil:
		return api.WorkSuspended
	case s.pauseExplains(n, unexcused):
		return api.WorkPaused
	case job.Undeclared:
		return api.WorkUndeclared
	case job.LastRun != nil && succeeded(n.Runs[0][0]):
		return api.WorkOK
	}
	return api.WorkIdle
}

// job returns the facts about n, without its state.
func (s Snapshot) job(n Name) api.Job {
	job := api.Job{Name: n.Name}
	suspension := s.Suspensions.Of(n.Name)
	if suspension.InForce(s.Suspensions.Now) {
		job.Suspension = new(jobs.APISuspension(suspension))
	}
	job.Problem, _ = s.problemOf(n)
	if s.isUnwatched(n) {
		job.Problem = api.RunUnwatched
	}
	window := n.statedWindow(s.afterSuspension(n))
	job.Schedule = window.Schedule
	if !window.Due.IsZero() {
		job.TimeZone = window.Due.Location().String()
		if job.Suspension == nil || job.Suspension.Until != nil {
			job.NextDue = &window.Due
		}
	}
	if len(n.Runs) == 0 {
		return job
	}
	runs := n.Runs[0]
	job.Retrying = n.IsRetrying
	job.Attempt = n.Attempt
	job.Attempts = n.Attempts
	job.FailedAttempt = n.FailedAttempt
	if !n.LastSuccess.IsZero() {
		job.LastSuccess = new(n.LastSuccess)
	}
	if i := lastEndedRun(runs); i >= 0 {
		job.LastRun = new(jobs.APIRun(runs[i]))
	}
	if runs[0].Outcome == ledger.RunRunning {
		job.Running = new(jobs.APIRun(runs[0]))
		job.Unconfirmed = s.doubtAboutRun(n.Name, runs[0])
	}
	// A run by hand before the first scheduled one leaves no summary.
	if i := slices.IndexFunc(runs, succeeded); i >= 0 && job.LastSuccess == nil {
		job.LastSuccess = new(runs[i].Ended)
	}
	return job
}

// isUnwatched reports whether nothing but its name is known of n, as after Redis has lost its data. A job that has
// since missed a declared time is overdue instead.
func (s Snapshot) isUnwatched(n Name) bool {
	hasCandidates := len(n.Lock.Holds()) > 0 || len(n.Lock.Waiters) > 0 || len(n.Roster.Holds()) > 0
	if s.Unknown != nil || len(n.Runs) > 0 || hasCandidates || n.isOnlyDeclared {
		return false
	}
	problem, _ := s.problemOf(n)
	return problem == ""
}
