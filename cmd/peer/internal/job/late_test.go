package job

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
)

// lateLine returns the start of the nightly backup as a line, after an outage that has outlasted --connect-wait.
func lateLine(t *testing.T) *start {
	s := nightly(t, "a", 0)
	s.line = &Line{Due: threeAM, Rerun: "RERUN", StartsOver: true}
	s.isLate = true
	return s
}

func TestLateStartRunsOnlyWhatIsStillOwed(t *testing.T) {
	good := runOn("b", api.RunExited, 0)
	byHandAt := func(d time.Duration) api.JobRun {
		return api.JobRun{ByHand: true, Attempt: 1, Node: "b", Fence: uint64(threeAM.Add(d).UnixMicro()), Outcome: api.RunExited}
	}
	withTokenAhead := byHandAt(2 * time.Hour)
	withTokenAhead.Ended = threeAM.Add(-time.Minute)
	fiveMinutesLater := func(v view) view {
		v.Now = threeAM.Add(5 * time.Minute)
		return v
	}
	edited := func(v view) view {
		v.fileHasChanged = true
		return v
	}
	for name, tt := range map[string]struct {
		view view
		want action
		says string
	}{
		"no host has run it":                 {after(lastNight(good)), run, ""},
		"it was run by hand before its time": {after(byHandAt(-time.Minute)), run, ""},
		"that run's token is ahead":          {after(withTokenAhead), run, ""},
		"it was run by hand since":           {fiveMinutesLater(after(lastNight(good), byHandAt(time.Minute))), skip, "by hand"},
		"another host has run it":            {edited(after(good)), skip, "b has taken"},
		"Redis has returned empty":           {view{}, giveUp, "first check whether the work was done; to run it now, use RERUN"},
		"the file has changed":               {edited(after(lastNight(good))), giveUp, "its file has changed"},
	} {
		if got := lateLine(t).decide(tt.view, threeAM.Add(5*time.Minute)); got.action != tt.want || !strings.Contains(got.reason, tt.says) {
			t.Errorf("if %s, the decision is %+v, want the action %d and %q", name, got, tt.want, tt.says)
		}
	}
}

func TestLineStartsOverForAThirdOfItsIntervalAndAtMost15Minutes(t *testing.T) {
	s := lateLine(t)
	for expression, want := range map[string]time.Duration{"* * * * *": 20 * time.Second, "*/30 * * * *": 10 * time.Minute, "0 3 * * *": 15 * time.Minute} {
		s.schedule, _ = schedule.Parse("CRON_TZ=UTC " + expression)
		if got := s.lateLimit().Sub(threeAM); got != want {
			t.Errorf("%s starts over for %v, want %v", expression, got, want)
		}
	}
	s.line.StartsOver = false
	if got, ofPeerJob := s.lateLimit(), nightly(t, "a", 0).lateLimit(); !got.IsZero() || !ofPeerJob.IsZero() {
		t.Errorf("a line with --connect-wait starts over until %v, and peer job until %v; want neither to", got, ofPeerJob)
	}
}

func TestDrainedHostGoesLastAfterAnOutageToo(t *testing.T) {
	s := lateLine(t)
	s.isDrained = true
	v, returned := after(lastNight(runOn("b", api.RunExited, 0))), threeAM.Add(5*time.Minute)
	s.observe(v, returned)
	if first, later := s.decide(v, returned), s.decide(v, returned.Add(maxHeadStart)); first.action != wait || later.action != run {
		t.Errorf("the decisions are %+v and then %+v, want to wait and then to run", first, later)
	}
}
