package expected

import (
	"testing"
	"time"

	"github.com/peerhq/peer/agent/internal/jobs/suspension"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
)

func TestSuspensionExcusesOnlyTheTimesThatItCovers(t *testing.T) {
	nightly, err := schedule.Parse("CRON_TZ=UTC 0 3 * * *")
	if err != nil {
		t.Fatal(err)
	}
	// It is noon, and the job last ran three nights ago.
	lastRun := func(code int) ledger.Run {
		run := exited("a", 3*day+9*hour, 3*day+8*hour, code)
		e := nightly.Expectation(run.Started, 0, 0)
		run.Expect = e.Expect
		run.KeptExpect = e.Expect
		run.Schedule = e.Schedule
		return run
	}
	between := func(since, until time.Duration) ledger.Suspension {
		return ledger.Suspension{Name: "x", Stamp: 1, Since: now.Add(-since), Until: now.Add(-until), Resumed: until > 0}
	}
	withoutEnd := func(since time.Duration) ledger.Suspension {
		return ledger.Suspension{Name: "x", Stamp: 1, Since: now.Add(-since)}
	}
	for name, tt := range map[string]struct {
		suspension     ledger.Suspension
		code           int
		problems, next string
	}{
		"none":                         {ledger.Suspension{}, 0, "overdue ", "Feb 28 03:00"},
		"for a week":                   {between(3*day, -4*day), 0, "", "Mar 7 03:00"},
		"for a week, after a failure":  {between(3*day, -4*day), 1, "failed ", "Mar 7 03:00"},
		"without an end":               {withoutEnd(23 * hour), 0, "", ""},
		"forgotten":                    {withoutEnd(3 * day), 0, "suspended ", ""},
		"resumed after the last time":  {between(3*day, 8*hour), 0, "", "Mar 3 03:00"},
		"resumed before the last time": {between(3*day, 10*hour), 0, "overdue ", "Mar 2 03:00"},
	} {
		s := Snapshot{
			At: now, Names: []Name{{Name: "x", Kind: ledger.KindPeriodic, Runs: []runs{{lastRun(tt.code)}}}},
			Suspensions: suspension.State{Now: now, Records: []ledger.Suspension{tt.suspension}},
		}
		var problems, next string
		for _, p := range s.Problems() {
			problems += string(p.Condition) + " "
		}
		job := s.Jobs().Jobs[0]
		if job.NextDue != nil {
			next = job.NextDue.Format("Jan 2 15:04")
		}
		if problems != tt.problems || next != tt.next || job.Schedule != "0 3 * * *" {
			t.Errorf("%s: problems %q, next time %q, schedule %q; want %q, %q and the cron fields", name, problems, next, job.Schedule, tt.problems, tt.next)
		}
	}
}
