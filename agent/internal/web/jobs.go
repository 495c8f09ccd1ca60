package web

import (
	"cmp"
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
	for name := range b.runs {
		if !listed[name] {
			rows = append(rows, b.plainLock(name))
			listed[name] = true
		}
	}
	for _, t := range b.unknownRows(b.expected.Unknown, KindLock) {
		if !listed[t.Key] && b.index[t.Key] == 0 {
			rows = append(rows, t)
		}
	}
	return b.list(rows, "job")
}

// watchedJob returns the timeline of a job that `peer jobs` lists. The history supplies only its lanes.
func (b timelineBuilder) watchedJob(job api.Job) Timeline {
	out, win := b.drawRuns(job.Name)
	out.State = b.jobState(job)
	out.Note = b.jobNote(job)
	if job.LastRun != nil {
		last := toPeriods([]api.Run{*job.LastRun}, false, b.now)[0]
		out.troubleAt = last.end
		if job.Problem == api.RunOverdue && job.Running == nil {
			gap := period{api.Run{Name: job.Name, Started: last.end, Reason: "no run for " + formatDuration(b.now.Sub(last.end))}, b.now}
			out.Lanes = slices.Insert(out.Lanes, 0, Lane{Key: "gaps", Name: "no run", State: "suspect", Note: "overdue", Bars: win.gapBars([]period{gap})})
		}
	}
	return b.finishJob(out)
}

// jobState returns the state, which selects an icon, for what the agent says about job.
func (b timelineBuilder) jobState(job api.Job) string {
	hasProblem := job.Problem != "" || problemOf(b.expected, job.Name) == api.RunSuspended
	isExcused := job.Running == nil && job.LastRun != nil && !runSucceeded(*job.LastRun) // as with --expect never
	switch {
	case job.Problem == api.RunFailed && job.Suspension == nil:
		return "failed"
	case hasProblem:
		return "suspect"
	case job.Suspension != nil, isExcused:
		return "left"
	}
	return "alive"
}

// jobNote returns the columns of `peer jobs` in one line, the most urgent first.
func (b timelineBuilder) jobNote(job api.Job) string {
	var facts []string
	if job.Problem != "" {
		facts = append(facts, sanitize(string(job.Problem)))
	}
	if job.Suspension != nil {
		facts = append(facts, suspendedNote(*job.Suspension, b.now))
	}
	for _, r := range []*api.Run{job.Running, job.LastRun} {
		if r != nil {
			facts = append(facts, describe.WithForcedStop(b.describeRun(*r, " on "+sanitize(r.Node)), r.ForcedStop))
		}
	}
	success := "no success is known"
	if job.LastSuccess != nil {
		success = "last success " + formatAgo(b.now, *job.LastSuccess)
	}
	facts = append(facts, success)
	if job.Schedule != "" {
		facts = append(facts, "schedule "+sanitize(job.Schedule))
	}
	if job.NextDue != nil {
		facts = append(facts, describe.Due(*job.NextDue, sanitize(job.TimeZone), b.now))
	}
	return strings.Join(facts, "; ")
}

// plainLock returns the timeline of a lock that has runs, but that nobody watches. It shows the last run.
func (b timelineBuilder) plainLock(name string) Timeline {
	runs := toPeriods(b.runs[name], false, b.now)
	last := runs[len(runs)-1]
	out, _ := b.drawRuns(name)
	out.State = "alive"
	out.Note = describe.WithForcedStop(b.describeRun(last.Run, ""), last.ForcedStop)
	out.troubleAt = last.end
	switch {
	case last.ForgottenAs != "":
		out.State = "left"
		out.Note = "forgotten; " + out.Note
	case runFailed(last.Run) && last.ExpectMS < 0:
		out.State = "left"
		out.Note += "; not watched (--expect never)"
	case runFailed(last.Run):
		out.State = "failed"
	}
	return b.finishJob(out)
}

// drawRuns returns a timeline with the runs of the lock called name, if any, but without a state or a note.
func (b timelineBuilder) drawRuns(name string) (Timeline, window) {
	runs := toPeriods(b.runs[name], false, b.now)
	win := newWindow(runs, 1, b.query.Span, b.now)
	runs = win.visible(runs)
	lanes := map[string]Lane{}
	for _, p := range runs {
		state, note := b.hosts.troubleOfRun(p.Run)
		lanes[p.Node] = hostLane(p.Node, cmp.Or(state, runState(p.Run)), b.describeRun(p.Run, "")+note)
	}
	return Timeline{
		Key: name, Name: sanitize(name), Link: linkTo(KindLock, name),
		Axis: win.axis(), Lanes: win.drawLanes(lanes, runs, false), Incidents: win.incidents(runs, nil, false),
	}, win
}

// finishJob adds the trouble of the hosts on which t runs, and opens t if it has a problem.
func (b timelineBuilder) finishJob(t Timeline) Timeline {
	t = b.withTroubleOfRuns(t, b.runs[t.Key])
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
		return "running" + where + " for " + formatDuration(b.now.Sub(r.Started))
	case r.Ended == nil:
		return "began" + where + " " + formatAgo(b.now, r.Started) + " and " + describeOutcome(r)
	}
	return describeOutcome(r) + where + ", " + formatAgo(b.now, *r.Ended)
}
