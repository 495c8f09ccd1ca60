package job

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

var threeAM = time.Date(2030, 1, 15, 3, 0, 0, 0, time.UTC)

// nightly returns the start of a nightly backup on node, that long after its time.
func nightly(t *testing.T, node string, late time.Duration) *start {
	t.Helper()
	expect, err := schedule.Parse("CRON_TZ=UTC 0 3 * * *")
	if err != nil {
		t.Fatal(err)
	}
	s := &start{name: "backup", node: node, pid: 1, program: "dump", schedule: expect, began: threeAM.Add(late), attempts: 1}
	s.command = commandOf([]string{"dump", "/backup/" + node}, 0, node)
	s.due, _ = expect.OccurrenceAt(s.began)
	return s
}

// runOn returns the first attempt of tonight's backup on node, with the fence 7.
func runOn(node string, outcome api.RunOutcome, code int) api.JobRun {
	return api.JobRun{
		Due: threeAM, Next: threeAM.Add(24 * time.Hour), Attempt: 1, Node: node, Fence: 7, Outcome: outcome, ExitCode: code,
		Command: commandOf([]string{"dump", "/backup/" + node}, 0, node),
	}
}

func changed(run api.JobRun, change func(*api.JobRun)) api.JobRun {
	change(&run)
	return run
}

func lastNight(run api.JobRun) api.JobRun {
	return changed(run, func(r *api.JobRun) { r.Due, r.Next = r.Due.Add(-24*time.Hour), r.Due })
}

func after(runs ...api.JobRun) view {
	record := api.JobRecord{Schedule: "CRON_TZ=UTC 0 3 * * *", TimeZone: "Europe/Berlin"}
	for _, run := range runs {
		record = withRun(record, run)
	}
	return view{Record: &record, Now: threeAM}
}

// held returns v with a hold of this age on b, which has the fence 7.
func held(v view, role api.Role, age time.Duration) view {
	since := v.Now.Add(-age)
	v.Hold = &api.LockHold{Node: "b", PID: 2, Command: "dump", Role: role, Since: &since, Fence: 7, TTLMS: 300_000}
	return v
}

func kept(v view, left time.Duration) view {
	v = held(v, api.RoleJob, 0)
	v.Hold.Released = true
	v.Hold.ExpiresInMS = left.Milliseconds()
	return v
}

func TestStartRunsSkipsWaitsOrFails(t *testing.T) {
	running, good, failed := runOn("b", api.RunRunning, 0), runOn("b", api.RunExited, 0), runOn("b", api.RunExited, 3)
	byHand := api.JobRun{ByHand: true, Attempt: 1, Node: "b", Fence: 8, Outcome: api.RunExited}
	inBerlin := changed(good, func(r *api.JobRun) { r.Due, r.Next = r.Due.Add(-time.Hour), r.Next.Add(-time.Hour) })
	edited := after(inBerlin)
	edited.Record.Schedule = "CRON_TZ=UTC 0 2 * * *"
	beforeDeploy := lastNight(changed(running, func(r *api.JobRun) { r.Command = commandOf([]string{"old-dump"}, 0, "b") }))
	otherJob := held(after(beforeDeploy), api.RoleJob, 24*time.Hour)
	otherJob.Record.Schedule = "CRON_TZ=UTC 0 3 * * 1"
	unscheduled := func(r *api.JobRun) { r.Due = time.Time{} }
	for name, tt := range map[string]struct {
		view view
		late time.Duration
		want action
		says string
	}{
		"the job is new":                           {view{}, 0, run, ""},
		"last night's run has succeeded":           {after(lastNight(good)), 0, run, ""},
		"last night's run has failed elsewhere":    {after(lastNight(failed)), 0, run, ""},
		"another host runs it":                     {held(after(running), api.RoleJob, 0), 0, skip, "b has taken the run of 2030-01-15 03:00 UTC"},
		"another host has run it":                  {after(good), 0, skip, "peer job --now backup"},
		"a timer catches up on another host":       {after(good), 6 * time.Hour, skip, ""},
		"it has failed":                            {after(failed), 0, fail, "on b ended with status 3, and no host repeats it; to run it now"},
		"it has vanished":                          {after(running), 0, fail, "was cut off, and no host repeats it; first check whether the work was done"},
		"it has failed, and was repeated by hand":  {after(failed, byHand), 0, skip, ""},
		"this host has just run it":                {after(runOn("a", api.RunExited, 0)), time.Minute, skip, ""},
		"this host ran it hours ago":               {after(runOn("a", api.RunExited, 0)), 6 * time.Hour, fail, "'CRON_TZ=UTC 0 3 * * *' in the time zone UTC"},
		"a host in another zone has run it":        {after(inBerlin), 0, fail, "in the time zone Europe/Berlin"},
		"the schedule was edited":                  {edited, 0, run, ""},
		"a host with a wrong clock is years ahead": {after(changed(good, func(r *api.JobRun) { r.Due, r.Next = r.Due.AddDate(2, 0, 0), r.Next.AddDate(2, 0, 0) })), 0, run, ""},
		"another program has the name":             {after(changed(good, func(r *api.JobRun) { r.Command = commandOf([]string{"invoices"}, 0, "b") })), 0, fail, "another command on b"},
		"another user has the name on this host":   {after(changed(runOn("a", api.RunExited, 0), func(r *api.JobRun) { r.Command.UID = 33 })), 0, fail, "uid 33"},
		"a host could not start its program":       {after(changed(failed, func(r *api.JobRun) { r.Attempt = 0 })), 0, run, ""},
		"last night's run is still going":          {held(after(lastNight(running)), api.RoleJob, 24*time.Hour), 0, skip, "is held by b"},
		"last night's run has the old command":     {held(after(beforeDeploy), api.RoleJob, 24*time.Hour), 0, skip, "is held by b"},
		"a job with another schedule is running":   {otherJob, 0, fail, "another command on b"},
		"last night's run is about to release":     {held(after(lastNight(good)), api.RoleJob, 24*time.Hour), 0, wait, ""},
		"a job's grant is not recorded yet":        {held(after(), api.RoleJob, time.Minute), 0, wait, ""},
		"an unrecorded job has been renewed":       {held(after(), api.RoleJob, time.Hour), 0, skip, ""},
		"a plain lock excludes the job":            {held(after(), api.RoleWork, 0), 0, skip, "is held by b"},
		"--at-least keeps a good run":              {kept(after(changed(good, unscheduled)), time.Hour), 0, skip, "--at-least keeps"},
		"--at-least keeps a failed run":            {kept(after(changed(failed, unscheduled)), time.Hour), 0, fail, "status 3"},
		"--at-least covers the next time":          {kept(after(changed(good, unscheduled)), 25*time.Hour), 0, fail, "beyond the scheduled time"},
	} {
		s := nightly(t, "a", tt.late)
		if got := s.decide(tt.view, s.began); got.action != tt.want || !strings.Contains(got.reason, tt.says) {
			t.Errorf("if %s, the decision is %+v, want the action %d and %q", name, got, tt.want, tt.says)
		}
	}
}

// delayOf returns how long s waits before it asks for the lock, if v does not change. It is -1 if s never asks.
func delayOf(s *start, v view) time.Duration {
	for now := s.began; ; {
		s.observe(v, now)
		switch d := s.decide(v, now); d.action {
		case run:
			return now.Sub(s.began)
		case wait:
			now = now.Add(d.pause)
		default:
			return -1
		}
	}
}

// Redis was down when the run ended, and its release has arrived before its end.
func TestRunWithoutLockOrEndGetsAMomentToRecordItsSuccess(t *testing.T) {
	s := nightly(t, "a", 0)
	released := after(runOn("b", api.RunRunning, 0))
	s.observe(released, s.began)
	for _, tt := range []struct {
		view  view
		later time.Duration
		want  action
	}{
		{released, 0, wait},
		{after(runOn("b", api.RunExited, 0)), time.Second, skip},
		{released, endDelay, fail},
	} {
		if got := s.decide(tt.view, s.began.Add(tt.later)); got.action != tt.want {
			t.Errorf("after %v, the decision is %+v, want the action %d", tt.later, got, tt.want)
		}
	}
}

func TestHostsThatHaveFailedLetTheOthersGoFirst(t *testing.T) {
	failedOn := func(node string) api.JobRun { return lastNight(runOn(node, api.RunExited, 1)) }
	v := after(failedOn("older"), failedOn("mended"), failedOn("newer"), lastNight(runOn("mended", api.RunExited, 0)))
	delays := map[string]time.Duration{}
	for _, node := range []string{"healthy", "mended", "older", "newer", "drained", "missing"} {
		s := nightly(t, node, 0)
		s.isDrained = node == "drained"
		s.cannotRun = node == "missing"
		delays[node] = delayOf(s, v)
	}
	isOrdered := 0 < delays["older"] && delays["older"] < delays["newer"] && delays["newer"] < maxHeadStart
	if !isOrdered || delays["healthy"] != 0 || delays["mended"] != 0 || delays["drained"] != maxHeadStart || delays["missing"] != maxHeadStart {
		t.Errorf("the hosts wait for %v, want nothing for the healthy ones, then the older failure, the newer one, and 10s for the rest", delays)
	}
}

func TestRunThatBeganLateGetsItsWholeIntervalBeforeTheNextIsSkipped(t *testing.T) {
	s := nightly(t, "a", 0)
	for _, tt := range []struct {
		age, waited time.Duration
		want        action
	}{
		{24*time.Hour - 5*time.Second, 0, wait},
		{24 * time.Hour, 5 * time.Second, skip},
		{time.Hour, maxHeadStart, skip},
	} {
		v := held(after(lastNight(runOn("b", api.RunRunning, 0))), api.RoleJob, tt.age)
		if got := s.decide(v, s.began.Add(tt.waited)); got.action != tt.want {
			t.Errorf("after %v behind a run of %v, the decision is %+v, want the action %d", tt.waited, tt.age, got, tt.want)
		}
	}
}

func TestHeadStartDoesNotPushAtLeastOverTheNextStart(t *testing.T) {
	aMinuteAgo := uint64(threeAM.Add(-time.Minute).UnixMicro())
	anHourAhead := uint64(threeAM.Add(time.Hour).UnixMicro())
	for fence, ended := range map[uint64]time.Time{aMinuteAgo: threeAM.Add(-30 * time.Second), anHourAhead: threeAM.Add(-time.Minute)} {
		v := after(api.JobRun{Attempt: 1, Node: "a", Fence: fence, Ended: ended, Outcome: api.RunExited, ExitCode: 1})
		for minHold, want := range map[time.Duration]time.Duration{58 * time.Second: time.Second, 45 * time.Second: 5 * time.Second} {
			s := &start{node: "a", began: threeAM, minHold: minHold}
			if got := s.headStartOfOthers(v, s.began); got != want {
				t.Errorf("with --at-least %v and the token %d, the host that has failed waits for %v, want %v", minHold, fence, got, want)
			}
		}
	}
}

func TestRetryGoesToAHostThatHasNotTried(t *testing.T) {
	second := changed(runOn("b", api.RunExited, 1), func(r *api.JobRun) { r.Attempt, r.Earlier = 2, []string{"a"} })
	for name, tt := range map[string]struct {
		node     string
		attempts int
		view     view
		want     time.Duration
	}{
		"it has not tried":            {"c", 3, after(second), 10 * time.Second},
		"it has tried before":         {"a", 3, after(second), 20 * time.Second},
		"it has just failed":          {"b", 3, after(second), 22 * time.Second},
		"the first host has died":     {"c", 2, after(runOn("b", api.RunRunning, 0)), 10 * time.Second},
		"the attempts are used up":    {"c", 2, after(second), -1},
		"it has no --attempts":        {"c", 1, after(runOn("b", api.RunExited, 1)), -1},
		"the run outlasts the period": {"c", 2, held(after(runOn("b", api.RunRunning, 0)), api.RoleJob, 0), -1},
	} {
		s := nightly(t, tt.node, 0)
		s.attempts = tt.attempts
		if got := delayOf(s, tt.view); got != tt.want {
			t.Errorf("if %s, %s asks for the lock after %v, want %v", name, tt.node, got, tt.want)
		}
	}
}

func TestOwnAbandonedGrantIsNoRun(t *testing.T) {
	s := nightly(t, "b", 0)
	s.abandoned = []uint64{7}
	unused := after(runOn("b", api.RunRunning, 0))
	for name, tt := range map[string]struct {
		view view
		want action
	}{"free": {unused, run}, "still held": {held(unused, api.RoleJob, 0), wait}, "kept": {kept(unused, time.Hour), giveUp}} {
		if got := s.decide(tt.view, s.began); got.action != tt.want {
			t.Errorf("if its lock is %s, the decision is %+v, want the action %d", name, got, tt.want)
		}
	}
}

func TestRecordDoesNotGrowWithTheRuns(t *testing.T) {
	var record api.JobRecord
	for i := range 100 {
		record = withRun(record, changed(runOn(strings.Repeat("x", i+1), api.RunExited, 1), func(r *api.JobRun) { r.Due = r.Due.AddDate(0, 0, i) }))
	}
	if len(record.Taken) != maxTaken || len(record.Failers) != maxFailers || takenRun(&record, threeAM.AddDate(0, 0, 99)) == nil {
		t.Errorf("the record has %d times and %d hosts, want the newest %d and %d", len(record.Taken), len(record.Failers), maxTaken, maxFailers)
	}
}

func TestCommandsOfTwoHostsMayDifferInDigitsAndTheHostsName(t *testing.T) {
	for _, tt := range []struct {
		ours, theirs string
		want         bool
	}{
		{"dump /backup/web-1.sql", "dump /backup/db-2.sql", true},
		{"dump --from web-1.example.com", "dump --from db-2.example.com", true},
		{"dump --at 20300115030001", "dump --at 20300115030002", true},
		{"dump -h db --at 1", "dump -h db --at 2", true},
		{"dump orders", "dump invoices", false},
		{"/srv/shop/backup", "/srv/blog/backup", false},
	} {
		s := &start{node: "web-1", command: commandOf(strings.Fields(tt.ours), 0, "web-1", "web-1.example.com")}
		theirs := api.JobRun{Node: "db-2", Command: commandOf(strings.Fields(tt.theirs), 33, "db-2", "db-2.example.com")}
		if got := s.otherCommand(theirs) == ""; got != tt.want {
			t.Errorf("%q and %q count as one job: %v, want %v", tt.ours, tt.theirs, got, tt.want)
		}
	}
}

func TestSuspendedTimesAreSkippedAndNotMadeUp(t *testing.T) {
	for name, tt := range map[string]struct {
		since, until time.Duration // after the scheduled time
		inForce      bool
		hasRun       bool
		want         action
	}{
		"in force":                      {since: time.Minute, until: 9 * time.Hour, inForce: true, want: skip},
		"in force after an own failure": {since: time.Minute, until: 9 * time.Hour, inForce: true, hasRun: true, want: fail},
		"it covered the time":           {since: -time.Hour, until: time.Hour, want: skip},
		"it ended before the time":      {since: -time.Hour, until: -time.Second, want: run},
		"it began after the time":       {since: time.Minute, until: time.Hour, want: run},
	} {
		s := nightly(t, "a", 4*time.Hour)
		s.hasRun = tt.hasRun
		v := view{Now: s.began, IsSuspended: tt.inForce, Suspension: &api.Suspension{Since: threeAM.Add(tt.since), Until: new(threeAM.Add(tt.until))}}
		if d := s.decide(v, s.began); d.action != tt.want {
			t.Errorf("%s: decision = %+v, want the action %d", name, d, tt.want)
		}
	}
}

// Redis has returned with a snapshot from before the resume, which the agents are about to put back.
func TestSuspendedStartLooksAgainBeforeItSkips(t *testing.T) {
	s := nightly(t, "a", 0)
	suspended := view{Suspension: &api.Suspension{Since: threeAM.Add(-time.Hour)}, IsSuspended: true}
	resumed := view{Suspension: &api.Suspension{Since: threeAM.Add(-time.Hour), Until: new(threeAM.Add(-time.Minute))}}
	s.observe(suspended, s.began)
	for _, tt := range []struct {
		view  view
		later time.Duration
		want  action
	}{{suspended, 0, wait}, {resumed, 2 * time.Second, run}, {suspended, resumeDelay, skip}} {
		if got := s.decide(tt.view, s.began.Add(tt.later)); got.action != tt.want || got.isSuspended != (tt.want == skip) {
			t.Errorf("after %v, the decision is %+v, want the action %d", tt.later, got, tt.want)
		}
	}
}
