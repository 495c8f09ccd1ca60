package alerts

import (
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/warning"
)

// A verb begins a line of a message.
type verb string

const (
	problem  verb = "PROBLEM"
	still    verb = "STILL"
	resolved verb = "RESOLVED"
	notice   verb = "NOTICE"
	silent   verb = "" // the change only alters the book
)

// A change is one line of a message, and its effect on a book.
type change struct {
	verb     verb
	alert    jobapi.ToldAlert // as it is logged afterwards, unless it ends
	text     string
	ends     bool
	isOutage bool
	isLate   bool // an earlier call has confirmed the problem, but has failed to send it
}

// mustLast reports whether c is told only if a second look confirms it. Restarts and failovers cause brief problems of
// all kinds, except those that come from the recorded runs.
func (c change) mustLast() bool {
	isNews := c.verb == problem && !c.isLate || c.ends && c.verb != silent
	return isNews && !isRecorded(c.alert.Kind)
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
)

// A judge compares what one agent sees with what has been told.
type judge struct {
	api.Alerts
	evidence
	listed map[string]api.StatusProblem // Problems, by their keys
	shared map[string]jobapi.ToldAlert  // the open problems in the cluster's book, if that can be read
	now    time.Time
	remind time.Duration
}

func newJudge(alerts api.Alerts, shared book, now time.Time, remind time.Duration) judge {
	j := judge{Alerts: alerts, listed: map[string]api.StatusProblem{}, shared: byKey(shared.Open), now: now, remind: remind}
	for _, p := range alerts.Problems {
		j.listed[p.Key] = p
	}
	return j
}

// isLocal reports whether this host always tells problems of this kind by itself.
func (j judge) isLocal(kind api.SubjectKind) bool {
	return kind == api.SubjectAgent || kind == api.SubjectRedis || !j.HasRedis
}

// belongsIn reports whether this host now tells p, and logs it in its own book or else in the cluster's.
func (j judge) belongsIn(p api.StatusProblem, local bool) bool {
	switch {
	case p.Paused:
		return false
	case slices.Contains(j.Unknown, p.Kind):
		told, isTold := j.shared[p.Key]
		return local && slices.Contains(j.FirstHand, p.Key) && (!isTold || isWorse(p.Code, told))
	}
	return j.isLocal(p.Kind) == local
}

// changes returns what must be told or logged for b, which is this host's own book if local is set.
func (j judge) changes(b book, local bool) (out []change) {
	open, untold := byKey(b.Open), byKey(b.Untold)
	for _, alert := range b.Untold {
		if p, isListed := j.listed[alert.Key]; !isListed || !j.belongsIn(p, local) || p.Code != faultOf(alert) {
			out = append(out, j.late(alert))
			alert.Told = j.now
			alert.Fix = ""
			open[alert.Key] = alert
			delete(untold, alert.Key)
		}
	}
	var reminders []change
	isReminderDue := false
	for _, p := range j.Problems {
		if !j.belongsIn(p, local) {
			continue
		}
		told, isOpen := open[p.Key]
		_, isUntold := untold[p.Key]
		c := j.current(p, b)
		switch {
		case isUntold && !isOpen:
			c.alert.Since = untold[p.Key].Since
			out = append(out, c)
		case !isOpen && p.Kind == api.SubjectWarning && len(j.Rebooting) > 0: // Redis lacks that host's server and Sentinel
		case !isOpen:
			out = append(out, c)
		default:
			next, isAltered := j.seenAgain(told, c.alert)
			c.alert.Since = next.Since
			c.alert.Flaps = next.Flaps
			if isUntold || isWorse(p.Code, next) {
				c.alert.Codes = slices.Concat(next.Codes, c.alert.Codes)
				out = append(out, c)
				continue
			}
			if isAltered {
				out = append(out, change{verb: silent, alert: next})
			}
			c.verb = still
			reminders = append(reminders, c)
			isReminderDue = isReminderDue || j.now.Sub(told.Told) >= j.remind-min(reminderSlack, j.remind/2)
		}
	}
	if isReminderDue { // one message for all
		out = append(out, reminders...)
	}
	for _, told := range sortedByKey(open) {
		if c, ok := j.end(told, local); ok {
			out = append(out, c)
		}
	}
	return out
}

// current returns the change that tells p as a new problem of b.
func (j judge) current(p api.StatusProblem, b book) change {
	alert := jobapi.ToldAlert{
		Key: p.Key, Kind: p.Kind, Subject: p.Subject, Text: shorten(describe.Reason{StatusProblem: p}.String(), maxLine), Fix: p.Fix,
		Codes: []string{p.Code}, Since: j.now, Told: j.now, By: j.Node, Flaps: j.now.Sub(b.Ended[p.Key]) < flapWindow,
	}
	if slices.Contains(j.FirstHand, p.Key) {
		alert.Text += ", as far as " + j.Node + " can see"
	}
	for _, service := range j.Degraded {
		if p.Kind == api.SubjectService && service.Name == p.Subject {
			alert.InRotation = service.InRotation
		}
	}
	c := change{verb: problem, alert: alert, text: alert.Text, isOutage: p.Outage}
	for _, s := range j.Suspensions {
		if s.Name == p.Subject && (p.Kind == api.SubjectJob || p.Kind == api.SubjectElection) {
			c.text += "; it is suspended: " + describe.Suspension(s, j.now)
		}
	}
	return c
}

// late returns the change that tells a problem as it was when its message failed.
func (j judge) late(alert jobapi.ToldAlert) change {
	return change{
		verb: problem, alert: alert, isLate: true, isOutage: warning.Of(faultOf(alert)).Severity == warning.Outage,
		text: "this could not be sent " + output.FormatDuration(j.now.Sub(alert.Told)) + " ago: " + alert.Text,
	}
}

// seenAgain returns told, now that its problem is listed as current, and whether that has altered it.
func (j judge) seenAgain(told, current jobapi.ToldAlert) (next jobapi.ToldAlert, isAltered bool) {
	if !told.HealthySince.IsZero() {
		told.HealthySince = time.Time{}
		told.Since = j.now
		isAltered = true
	}
	if len(told.Codes) == 0 && len(current.Codes) > 0 { // it comes from a log of version 1
		told.Codes = current.Codes
		told.InRotation = current.InRotation
		isAltered = true
	}
	return told, isAltered
}

// faultOf returns the code with which alert was last told, or "".
func faultOf(alert jobapi.ToldAlert) string {
	if len(alert.Codes) == 0 {
		return ""
	}
	return alert.Codes[len(alert.Codes)-1]
}

// isWorse reports whether the fault code is news to a recipient who knows of told. That is a fault that it has not been
// told of, unless one that it has been told of weighs more. A member that is unseen only shows that the observer has restarted.
func isWorse(code string, told jobapi.ToldAlert) bool {
	covers := func(known string) bool { return known == code || warning.Compare(known, code) < 0 }
	return code != "" && code != warning.Unseen && !slices.ContainsFunc(told.Codes, covers)
}

// end returns what becomes of told if this host finds that its problem is over, or that the cluster's book has taken it over.
func (j judge) end(told jobapi.ToldAlert, local bool) (c change, ok bool) {
	isUnknown := slices.Contains(j.Unknown, told.Kind)
	if _, isListed := j.listed[told.Key]; isListed {
		_, isShared := j.shared[told.Key]
		return change{verb: silent, alert: told, ends: true}, local && isShared && !isUnknown && !j.isLocal(told.Kind)
	}
	c = change{alert: told, ends: true}
	if told.HealthySince.IsZero() {
		c.alert.HealthySince = j.now
	}
	c.verb, c.text = j.outcome(c.alert)
	// Even an agent that sees too few members can see that a service is back.
	isFirstHand := c.verb == resolved && told.Kind == api.SubjectService && told.By == j.Node
	// Whoever has rerun a job takes it for fixed, and must hear of its next failure.
	isFixedByHand := c.verb == resolved && told.Kind == api.SubjectJob && j.ranByHand[told.Subject]
	switch {
	case c.verb == silent, isUnknown && !isFirstHand, !j.mayEnd(told):
		return c, false
	case told.Flaps && !isFixedByHand && j.now.Sub(c.alert.HealthySince) < flapHold:
		return change{verb: silent, alert: c.alert}, told.HealthySince.IsZero()
	}
	return c, true
}

// mayEnd reports whether this host may tell the end of a problem. Some problems are seen by one host only, so the end is
// left to the host that has told it, or the others would contradict it every minute. A suspect host still runs, and still tells.
func (j judge) mayEnd(told jobapi.ToldAlert) bool {
	tellerIsSilent := j.now.Sub(told.Told) > j.remind+tellerGrace
	tellerIsSuspect := j.listed[describe.NewProblem(api.SubjectMember, told.By, "", "").Key].Condition == api.ConditionSuspect
	tellerIsGone := !slices.Contains(j.Alive, told.By) && !slices.Contains(j.Rebooting, told.By) && !tellerIsSuspect
	return isRecorded(told.Kind) || told.By == j.Node || tellerIsSilent || tellerIsGone
}

// confirmed returns the changes that need not last, or that are also among the earlier ones.
func confirmed(changes, earlier []change) []change {
	type line struct {
		verb verb
		key  string
	}
	wasSeen := map[line]bool{}
	for _, c := range earlier {
		wasSeen[line{c.verb, c.alert.Key}] = true
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c change) bool { return c.mustLast() && !wasSeen[line{c.verb, c.alert.Key}] })
}
