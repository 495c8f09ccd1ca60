// Package alerts implements `peer alerts NAME -- COMMAND`: it gives COMMAND what has changed since the recipient NAME
// was last told.
//
// What the cluster has told is logged in Redis, and changes under a lock, so one host tells each problem. The problems of
// a host's own agent and of its Redis are logged in a file on that host, because Redis is out of reach just then. Both
// logs change only after COMMAND has succeeded, so a message may be repeated but is not lost.
package alerts

import (
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// A verb begins a line of a message.
type verb string

const (
	problem  verb = "PROBLEM"
	still    verb = "STILL"
	resolved verb = "RESOLVED"
	notice   verb = "NOTICE"
)

// A change is one line of a message.
type change struct {
	verb  verb
	alert api.ToldAlert // as it is logged afterwards, unless it has ended
	ends  bool
}

func (c change) String() string {
	return fmt.Sprintf("%s %s: %s", c.verb, output.Cell(c.alert.Key), output.Cell(c.alert.Text))
}

// mustLast reports whether c is told only if a second look confirms it. Restarts and failovers cause brief problems of
// all kinds, except those that come from the recorded runs.
func (c change) mustLast() bool {
	return (c.verb == problem || c.ends) && !isRecorded(c.alert.Kind)
}

// isRecorded reports whether all hosts judge problems of this kind alike, from what Redis has recorded.
func isRecorded(kind api.SubjectKind) bool {
	return kind == api.SubjectJob || kind == api.SubjectSuspension
}

const (
	// reminderSlack keeps a reminder from moving to the next minute each time.
	reminderSlack = 30 * time.Second
	// tellerGrace is how late the reminder of a live host may be before others conclude that it sends none.
	tellerGrace = 5 * time.Minute
	// clockSkew is how far the Redis server's clock may be behind that of a host.
	clockSkew = 2 * time.Second
)

// A judge compares what one agent sees with what has been told.
type judge struct {
	api.Alerts
	now    time.Time
	remind time.Duration
}

// isLocal reports whether this host tells problems of this kind by itself.
func (j judge) isLocal(kind api.SubjectKind) bool {
	return kind == api.SubjectAgent || kind == api.SubjectRedis || !j.HasRedis
}

// changes returns what must be told about the local or the shared problems, of which open have been told.
func (j judge) changes(open []api.ToldAlert, local bool) (out []change) {
	var reminders []change
	isDue := false
	for _, p := range j.Problems {
		if j.isLocal(p.Kind) != local || p.Paused || slices.Contains(j.Unknown, p.Kind) {
			continue
		}
		text := describe.Reason{StatusProblem: p}.String()
		alert := api.ToldAlert{Key: p.Key, Kind: p.Kind, Subject: p.Subject, Text: text, Since: j.now, Told: j.now, By: j.Node}
		i := slices.IndexFunc(open, func(told api.ToldAlert) bool { return told.Key == p.Key })
		switch {
		case i >= 0:
			alert.Since = open[i].Since
			reminders = append(reminders, change{verb: still, alert: alert})
			isDue = isDue || j.now.Sub(open[i].Told) >= j.remind-min(reminderSlack, j.remind/2)
		case p.Kind == api.SubjectWarning && len(j.Rebooting) > 0: // Redis lacks that host's server and Sentinel
		default:
			out = append(out, change{verb: problem, alert: alert})
		}
	}
	if isDue { // one message for all
		out = append(out, reminders...)
	}
	for _, told := range open {
		switch {
		case !j.hasEnded(told):
		case slices.Contains(j.Suspended, told.Key):
			told.Text = told.Subject + " is suspended, so its problem is no longer reported"
			out = append(out, change{verb: notice, alert: told, ends: true})
		default:
			told.Text = j.describeEnd(told)
			out = append(out, change{verb: resolved, alert: told, ends: true})
		}
	}
	return out
}

// hasEnded reports whether this host may tell the end of a problem. Some problems are seen by one host only, so the end
// is left to the host that has told it, or the others would contradict it every minute.
func (j judge) hasEnded(told api.ToldAlert) bool {
	isListed := slices.ContainsFunc(j.Problems, func(p api.StatusProblem) bool { return p.Key == told.Key })
	if isListed || slices.Contains(j.Unknown, told.Kind) {
		return false
	}
	tellerIsSilent := j.now.Sub(told.Told) > j.remind+tellerGrace
	tellerIsGone := !slices.Contains(j.Alive, told.By) && !slices.Contains(j.Rebooting, told.By)
	return isRecorded(told.Kind) || told.By == j.Node || tellerIsSilent || tellerIsGone
}

func (j judge) describeEnd(told api.ToldAlert) string {
	after := " after " + output.FormatDuration(j.now.Sub(told.Since))
	switch {
	case told.Kind == api.SubjectMember && slices.Contains(j.Alive, told.Subject):
		return told.Subject + " is alive again" + after
	case told.Kind == api.SubjectMember:
		return told.Subject + " is no longer expected, because it was forgotten or has stopped cleanly"
	case told.Kind == api.SubjectAgent:
		return "the agent of " + told.Subject + " works again" + after
	case told.Kind == api.SubjectRedis:
		return "locks work again on " + told.Subject + after
	}
	return "this has ended" + after + ": " + told.Text
}

// withJobEnd returns c, the end of a job's problem, with its cause. Only a run resolves the problem.
func withJobEnd(c change, jobs []api.Job) change {
	name := c.alert.Subject
	i := slices.IndexFunc(jobs, func(job api.Job) bool { return job.Name == name })
	switch {
	case i >= 0 && hasSucceededSince(jobs[i], c.alert.Since):
		c.verb = resolved
		c.alert.Text = "the job " + name + " has succeeded on " + jobs[i].LastRun.Node
	case i >= 0 && jobs[i].Suspension != nil:
		c.verb = notice
		c.alert.Text = "the job " + name + " is suspended: " + describe.Suspension(*jobs[i].Suspension, time.Now())
	case i >= 0 && jobs[i].Running != nil:
		c.alert.Text = "the job " + name + " is running on " + jobs[i].Running.Node
	case i >= 0 && jobs[i].NextDue != nil:
		c.verb = notice
		c.alert.Text = "the job " + name + " has not succeeded since, but its next run is now due " + describe.DueTime(*jobs[i].NextDue, time.Now())
	default:
		c.verb = notice
		c.alert.Text = "the job " + name + " is no longer watched"
	}
	return c
}

// hasSucceededSince reports whether the last run of job has succeeded after its problem was found, which was shortly before
// it was told.
func hasSucceededSince(job api.Job, told time.Time) bool {
	last := job.LastRun
	return last != nil && last.ExitCode != nil && lockinfo.Succeeded(last.Outcome, *last.ExitCode) && last.Ended.After(told.Add(-clockSkew))
}

// confirmed returns the changes that need not last, or that are also among the earlier ones.
func confirmed(changes, earlier []change) []change {
	return slices.DeleteFunc(slices.Clone(changes), func(c change) bool {
		return c.mustLast() && !slices.ContainsFunc(earlier, func(e change) bool { return e.alert.Key == c.alert.Key && e.ends == c.ends })
	})
}

// apply returns open after changes have been told.
func apply(open []api.ToldAlert, changes []change) []api.ToldAlert {
	open = slices.Clone(open)
	for _, c := range changes {
		open = slices.DeleteFunc(open, func(told api.ToldAlert) bool { return told.Key == c.alert.Key })
		if !c.ends && c.verb != notice {
			open = append(open, c.alert)
		}
	}
	return open
}
