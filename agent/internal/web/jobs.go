package web

import (
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// jobs returns the timelines of the watched jobs, and of the other locks that are not elections.
func (b timelineBuilder) jobs(watched []api.Job) TimelineList {
	var rows []Timeline
	listed := map[string]bool{}
	for _, job := range watched {
		rows = append(rows, b.watchedJob(job))
		listed[job.Name] = true
	}
	for _, t := range b.unknownRows(KindLock) {
		if !listed[t.Key] && b.index[t.Key] == 0 {
			rows = append(rows, t)
			listed[t.Key] = true
		}
	}
	for name := range b.runs {
		if !listed[name] {
			rows = append(rows, b.plainLock(name))
		}
	}
	return b.list(rows, "job")
}

// watchedJob returns the timeline of a job that `peer jobs` lists. The history supplies only its lanes.
func (b timelineBuilder) watchedJob(job api.Job) Timeline {
	out, win := b.drawRuns(job.Name)
	out.State = b.iconOfWork(job.Name, job.State)
	out.Note = b.jobNote(job)
	if job.LastRun != nil {
		last := toPeriods([]api.Run{*job.LastRun}, false, b.now)[0]
		out.troubleAt = last.end
		if job.State == api.WorkOverdue && job.Running == nil {
			gap := period{api.Run{Name: job.Name, Started: last.end, Reason: "no run for " + formatDuration(b.now.Sub(last.end))}, b.now}
			out.Lanes = slices.Insert(out.Lanes, 0, Lane{Key: "gaps", Name: "no run", State: "suspect", Note: "overdue", Bars: win.gapBars([]period{gap})})
		}
	}
	return b.finishJob(out)
}

// jobNote returns the columns of `peer jobs` in one line, the most urgent first.
func (b timelineBuilder) jobNote(job api.Job) string {
	var facts []string
	if describe.ToneOf(job.State) >= describe.ToneWarn {
		facts = append(facts, sanitize(string(job.State)))
	}
	if job.Undeclared {
		facts = append(facts, describe.Undeclared)
	}
	if attempt := describe.Attempt(job); attempt != "" {
		facts = append(facts, attempt)
	}
	if job.Suspension != nil {
		facts = append(facts, suspendedNote(*job.Suspension, b.now))
	}
	switch r := job.Running; {
	case r != nil && job.Unconfirmed != "":
		facts = append(facts, "began on "+sanitize(r.Node)+" "+formatAgo(b.now, r.Started)+", but "+sanitize(job.Unconfirmed))
	case r != nil:
		facts = append(facts, b.describeRun(*r, " on "+sanitize(r.Node)))
	}
	if r := job.LastRun; r != nil {
		facts = append(facts, describe.WithForcedStop(b.describeRun(*r, " on "+sanitize(r.Node)), r.ForcedStop))
	}
	switch {
	case job.NotRunYet:
		facts = append(facts, describe.NotRunYet)
	case job.LastSuccess != nil:
		facts = append(facts, "last success "+formatAgo(b.now, *job.LastSuccess))
	default:
		facts = append(facts, "no success is known")
	}
	if job.Schedule != "" {
		facts = append(facts, "schedule "+sanitize(job.Schedule))
	}
	switch {
	case job.NextDue == nil, job.Retrying: // a retry comes before that time
	case job.Undeclared && job.NextDue.After(b.now):
		facts = append(facts, "it will miss its time on "+describe.DateIn(*job.NextDue, sanitize(job.TimeZone)))
	default:
		facts = append(facts, describe.Due(*job.NextDue, sanitize(job.TimeZone), b.now))
	}
	return strings.Join(facts, "; ")
}

// plainLock returns the timeline of a lock that has runs, but that nobody watches. It shows the last run.
func (b timelineBuilder) plainLock(name string) Timeline {
	runs := toPeriods(b.runs[name], false, b.now)
	last := runs[len(runs)-1]
	out, _ := b.drawRuns(name)
	state, note := b.stateOfRun(last.Run)
	out.State = state
	out.Note = describe.WithForcedStop(b.describeRun(last.Run, ""), last.ForcedStop) + note
	out.troubleAt = last.end
	switch {
	case last.ForgottenAs != "":
		out.State = "left"
		out.Note = "forgotten; " + out.Note
	case runFailed(last.Run) && b.status.Expected.Unknown != nil: // the agent cannot tell whether it is a watched job
		out.State = "suspect"
		out.Note = describeUnknown(b.status.Expected.Unknown, name) + "; " + out.Note
	case runFailed(last.Run): // only whoever ran it knows whether that is a problem
		out.State = "left"
		out.Note += "; not a watched job"
	}
	out.isRetired = out.State == "left"
	return b.finishJob(out)
}

// drawRuns returns a timeline with the runs of the lock called name, if any, but without a state or a note.
func (b timelineBuilder) drawRuns(name string) (Timeline, window) {
	runs := toPeriods(b.runs[name], false, b.now)
	win := newWindow(runs, 1, b.query.Span, b.now)
	runs = win.visible(runs)
	lanes := map[string]Lane{}
	for _, p := range runs {
		if _, hasLane := lanes[p.Node]; hasLane && p.Maintenance && p.Outcome != api.RunRunning {
			continue // it must not hide how the job's own run has ended
		}
		state, note := b.stateOfRun(p.Run)
		lane := hostLane(p.Node, state, b.describeRun(p.Run, "")+note)
		lane.isInDoubt = b.isInDoubt(p.Run)
		lanes[p.Node] = lane
	}
	return Timeline{
		Key: name, Name: sanitize(name), Link: linkTo(KindLock, name),
		Axis: win.axis(), Lanes: win.drawLanes(lanes, runs, false), Incidents: win.incidents(runs, nil, false),
	}, win
}

// finishJob opens t if it has a problem.
func (b timelineBuilder) finishJob(t Timeline) Timeline {
	t.Open = isProblem(t.State) // a lane may show a failure from before the last success
	if !t.Open {
		t.troubleAt = time.Time{}
	}
	return t
}

// describeRun says for how long r has been running, or how and when it ended. where is " on HOST", or empty.
func (b timelineBuilder) describeRun(r api.Run, where string) string {
	switch {
	case r.Outcome == api.RunRunning:
		return describeOutcome(r) + where + " for " + formatDuration(b.now.Sub(r.Started))
	case r.Ended == nil:
		return "began" + where + " " + formatAgo(b.now, r.Started) + " and " + describeOutcome(r)
	}
	return describeOutcome(r) + where + ", " + formatAgo(b.now, *r.Ended)
}
