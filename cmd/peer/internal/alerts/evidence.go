package alerts

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/warning"
)

// clockSkew is how far the Redis server's clock may be behind that of a host.
const clockSkew = 2 * time.Second

// evidence is what the agent says about the subjects of problems that it no longer lists. A map is nil if it was not read.
type evidence struct {
	jobs       map[string]api.Job
	ranByHand  map[string]bool // the job's LastRun was started with --now
	inRotation map[string]int  // for each service
	elections  map[string]api.WorkState
}

// outcome says how the problem told has ended, now that it is no longer listed. It is resolved only if something shows that
// its subject works, and is a notice if it has merely disappeared. It is silent while that is still open.
func (j judge) outcome(told jobapi.ToldAlert) (verb, string) {
	after := " after " + output.FormatDuration(told.HealthySince.Sub(told.Since))
	switch {
	case told.Kind == api.SubjectJob:
		return j.jobOutcome(told)
	case slices.Contains(j.Suspended, told.Key):
		return notice, told.Subject + " is suspended, so its problem is no longer reported"
	case told.Kind == api.SubjectService:
		return j.serviceOutcome(told, after)
	case told.Kind == api.SubjectElection:
		return j.electionOutcome(told.Subject, after)
	case told.Kind == api.SubjectMember && slices.Contains(j.Alive, told.Subject):
		return resolved, told.Subject + " is alive again" + after
	case told.Kind == api.SubjectMember:
		return notice, told.Subject + " is no longer expected, because it was forgotten or has stopped cleanly"
	case told.Kind == api.SubjectAgent:
		return resolved, "the agent of " + told.Subject + " works again" + after
	case told.Kind == api.SubjectRedis && j.HasRedis:
		return resolved, "locks work again on " + told.Subject + after
	case told.Kind == api.SubjectRedis:
		return notice, told.Subject + " no longer uses Redis"
	case isRecorded(told.Kind):
		return resolved, "this has ended" + after + ": " + told.Text
	}
	return j.warningOutcome(told, after)
}

func (j judge) jobOutcome(told jobapi.ToldAlert) (verb, string) {
	job, isWatched := j.jobs[told.Subject]
	subject := "the job " + told.Subject
	switch {
	case j.jobs == nil:
		return silent, ""
	case !isWatched || job.State == api.WorkUnwatched:
		return notice, subject + " is no longer watched"
	case hasSucceededSince(job, told.Since) && j.ranByHand[job.Name]:
		return resolved, subject + " has succeeded on " + job.LastRun.Node + ", in a run by hand"
	case mayFollowAPlainLock(job):
		return silent, ""
	case hasSucceededSince(job, told.Since):
		return resolved, subject + " has succeeded on " + job.LastRun.Node
	case job.Running != nil, job.Retrying, job.Problem != "", job.State == api.WorkPaused:
		return silent, ""
	case job.Suspension != nil:
		return notice, subject + " is suspended: " + describe.Suspension(*job.Suspension, j.now)
	case job.NextDue != nil:
		return notice, subject + " has not succeeded since, but its next run is now due " + describe.DueTime(*job.NextDue, j.now)
	}
	return notice, subject + " is no longer watched"
}

// mayFollowAPlainLock reports whether job is in what may be its first scheduled run. Its LastRun may then be a
// `peer lock`, which the history marks as maintenance only once it knows the job.
func mayFollowAPlainLock(job api.Job) bool {
	return job.Running != nil && job.Running.ExpectMS != 0 && job.LastRun != nil && job.LastRun.ExpectMS == 0
}

// hasSucceededSince reports whether the last run of job has succeeded after its problem was found.
func hasSucceededSince(job api.Job, found time.Time) bool {
	last := job.LastRun
	return last != nil && last.ExitCode != nil && jobs.Succeeded(last.Outcome, *last.ExitCode) && last.Ended.After(found.Add(-clockSkew))
}

func (j judge) serviceOutcome(told jobapi.ToldAlert, after string) (verb, string) {
	count, isListed := j.inRotation[told.Subject]
	has := fmt.Sprintf("%s has %d instances in rotation", told.Subject, count)
	if count == 1 {
		has = told.Subject + " has 1 instance in rotation"
	}
	switch {
	case j.inRotation == nil:
		return silent, ""
	case !isListed:
		return notice, told.Subject + " has not recovered, but no host lists an instance of it any more"
	case len(told.Codes) == 0: // a log of version 1 does not say how many it had
		return notice, has + ", and its problem is no longer reported"
	case count > told.InRotation:
		return resolved, has + " again" + after
	}
	return notice, has + ", no more than before; its failed ones have expired or are drained, or others have left the rotation meanwhile"
}

func (j judge) electionOutcome(name, after string) (verb, string) {
	state, isListed := j.elections[name]
	switch {
	case j.elections == nil:
		return silent, ""
	case !isListed || state == api.WorkIdle:
		return notice, "the election " + name + " is no longer reported, but no host announces a candidate for it"
	case state == api.WorkRunning:
		return resolved, "the election " + name + " is running again" + after
	}
	return silent, ""
}

// warningOutcome trusts only the host whose check has found the problem, and only while no member is missing, because a
// warning about a member disappears with that member.
func (j judge) warningOutcome(told jobapi.ToldAlert, after string) (verb, string) {
	hiddenBy := warning.Of(told.Subject).HiddenBy
	isHidden := hiddenBy != "" && slices.ContainsFunc(j.Problems, func(p api.StatusProblem) bool { return p.Code == hiddenBy })
	missing := slices.IndexFunc(j.Problems, func(p api.StatusProblem) bool {
		return p.Kind == api.SubjectMember && !slices.Contains(j.Alive, p.Subject)
	})
	overdue := slices.IndexFunc(j.Problems, func(p api.StatusProblem) bool { return p.Code == warning.JobOverdue })
	switch {
	case isHidden || len(j.Rebooting) > 0:
		return silent, ""
	case told.By != j.Node:
		return notice, fmt.Sprintf("%s has stopped reporting, and %s does not see this: %s", told.By, j.Node, told.Text)
	case told.Subject == warning.Unwatched && overdue >= 0:
		return notice, fmt.Sprintf("this is no longer reported, perhaps only because %s is now overdue: %s", j.Problems[overdue].Subject, told.Text)
	case missing >= 0:
		return notice, fmt.Sprintf("this is no longer reported, perhaps only because %s is missing: %s", j.Problems[missing].Subject, told.Text)
	}
	return resolved, "this has ended" + after + ": " + told.Text
}
