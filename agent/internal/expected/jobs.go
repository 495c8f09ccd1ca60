package expected

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/app/schedule"
	"github.com/peerhq/peer/lockclient"
)

// Jobs returns the periodic jobs, judged as in Status.
func (s Snapshot) Jobs() api.Jobs {
	out := api.Jobs{AsOf: s.At, Jobs: []api.Job{}}
	for _, n := range s.Names {
		if n.Kind == lockclient.KindPeriodic {
			out.Jobs = append(out.Jobs, s.job(n))
		}
	}
	return out
}

func (s Snapshot) job(n Name) api.Job {
	job := api.Job{Name: n.Name}
	suspension := s.Suspensions.Of(n.Name)
	if suspension.InForce(s.Suspensions.Now) {
		job.Suspension = new(lockinfo.APISuspension(suspension))
	}
	if s.isUnwatched(n) {
		job.Problem = api.RunUnwatched
	}
	if len(n.Runs) == 0 {
		return job
	}
	runs := n.Runs[0]
	job.Problem, _ = s.problemOf(n)
	job.Retrying = n.IsRetrying
	job.Schedule = schedule.Stated(runs[0])
	if !n.LastSuccess.IsZero() {
		job.LastSuccess = new(n.LastSuccess)
	}
	if i := lastEndedRun(runs); i >= 0 {
		job.LastRun = new(lockinfo.APIRun(runs[i]))
	}
	if runs[0].Outcome == lockclient.RunRunning {
		job.Running = new(lockinfo.APIRun(runs[0]))
	}
	if due, _ := schedule.Due(s.afterSuspension(n)); !due.IsZero() {
		job.TimeZone = due.Location().String()
		if job.Suspension == nil || job.Suspension.Until != nil {
			job.NextDue = &due
		}
	}
	return job
}

// isUnwatched reports whether nothing but its name is known of n, as after Redis has lost its data.
func (s Snapshot) isUnwatched(n Name) bool {
	hasCandidates := len(n.Lock.Holds()) > 0 || len(n.Lock.Waiters) > 0 || len(n.Roster.Holds()) > 0
	return s.Unknown == nil && len(n.Runs) == 0 && !hasCandidates
}
