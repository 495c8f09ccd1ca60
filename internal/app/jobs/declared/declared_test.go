package declared

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// A fleet has hosts that share a Redis whose clock the test sets. Times are "DAY HH:MM" in January 2030, in UTC.
type fleet struct {
	*testing.T
	redis *miniredis.Miniredis
	hosts map[string]*ledger.Ledger
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t, miniredis.RunT(t), map[string]*ledger.Ledger{}}
	for _, node := range []string{"a", "b"} {
		c, err := lockclient.Start(lockclient.Config{URL: "redis://" + f.redis.Addr(), Node: node})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		f.hosts[node] = lockclient.Private(private.LockOptions{}).Ledger(c)
	}
	return f
}

func at(text string) time.Time {
	t, err := time.Parse("2006-01-2 15:04", "2030-01-"+text)
	if err != nil {
		panic(err)
	}
	return t
}

// call declares a file on node at that time. Each job is "NAME HOUR", and runs daily.
func (f *fleet) call(when, node string, jobs ...string) {
	f.Helper()
	f.redis.SetTime(at(when))
	crontab := jobapi.Crontab{User: "app"}
	for _, job := range jobs {
		name, hour, _ := strings.Cut(job, " ")
		crontab.Jobs = append(crontab.Jobs, jobapi.DeclaredJob{Name: name, Schedule: "0 " + hour + " * * *", TimeZone: "UTC"})
	}
	if err := Write(f.Context(), f.hosts[node], "file", crontab); err != nil {
		f.Fatal(err)
	}
}

func (f *fleet) state() State {
	f.Helper()
	state, err := new(Reader).Read(f.Context(), f.hosts["b"])
	if err != nil {
		f.Fatal(err)
	}
	return state
}

// wantDue checks when the job backup is due. lastRun is empty, or the time of a run by a daily schedule.
func (f *fleet) wantDue(when, lastRun, want string) {
	f.Helper()
	var last ledger.Run
	var recorded Window
	if lastRun != "" {
		last.Started = at(lastRun).Add(time.Second)
		due := at(lastRun).AddDate(0, 0, 1)
		recorded = Window{due, due.Add(5 * time.Minute), fmt.Sprintf("0 %d * * *", due.Hour())}
	}
	got := "never"
	if w := NextWindow(f.state().Periods()["backup"], last, recorded); !w.Due.IsZero() {
		got = w.Due.Format("2 15:04")
	}
	if got != want {
		f.Errorf("%s, the job is due at %s, want %s", when, got, want)
	}
}

func TestNewJobIsDueAfterItsFirstDeclarationWhateverFollows(t *testing.T) {
	f := newFleet(t)
	f.call("1 12:00", "a", "backup 3")
	f.wantDue("after one call", "", "2 03:00")
	f.call("2 03:02", "a", "backup 3", "other 4")
	f.wantDue("after an edit of another line", "", "2 03:00")
	f.call("9 12:00", "b", "backup 3")
	f.wantDue("after a week without calls, and a new host", "", "2 03:00")
	f.call("9 12:01", "b", "backup 20")
	f.call("9 12:01", "a", "backup 20")
	f.wantDue("after an edit of the overdue job", "", "2 03:00")
}

func TestEditMovesADeadlineThatHasNotPassed(t *testing.T) {
	f := newFleet(t)
	f.call("1 02:59", "a", "backup 3")
	f.call("2 02:00", "a", "backup 5")
	f.wantDue("after an edit", "1 03:00", "2 05:00")
	f.call("2 04:00", "a", "backup 7")
	f.wantDue("after a second edit, beyond the first deadline", "1 03:00", "2 07:00")
	f.call("2 04:30", "a", "backup 3")
	f.wantDue("back at the first schedule", "1 03:00", "3 03:00")
}

func TestFirstDeclarationLeavesAJobOverdue(t *testing.T) {
	f := newFleet(t)
	f.call("2 04:00", "a", "backup 5")
	f.wantDue("if it has missed its old time", "1 03:00", "2 03:00")
	f.wantDue("if it has run at its old time", "2 03:00", "2 05:00")
}

func TestOldScheduleCountsOnlyWhileAHostCallsWithIt(t *testing.T) {
	f := newFleet(t)
	f.call("1 12:00", "a", "backup 3")
	f.call("1 12:00", "b", "backup 3")
	f.call("1 12:01", "a", "backup 5")
	f.wantDue("while b has the old file", "1 03:00", "2 03:00")
	f.call("1 12:10", "a", "backup 5")
	f.wantDue("after b has died", "1 03:00", "2 05:00")
	f.call("2 04:00", "a", "backup 5")
	f.call("2 04:00", "b", "backup 3")
	f.wantDue("after b has returned with the old file", "1 03:00", "2 05:00")
}

func TestJobThatLeavesTheFileIsJudgedByItsRuns(t *testing.T) {
	f := newFleet(t)
	f.call("1 02:00", "a", "backup 3", "other 4")
	f.call("1 02:00", "b", "backup 3", "other 4")
	f.call("1 02:30", "a", "other 4") // b is gone
	f.wantDue("without a run", "", "never")
	f.wantDue("after a run", "1 03:00", "2 03:00")
}

func TestForgottenJobReturnsOnlyIfItIsDeclaredAgain(t *testing.T) {
	f := newFleet(t)
	f.call("1 02:58", "a", "backup 3")
	f.redis.SetTime(at("1 03:01"))
	for _, want := range []bool{true, false} {
		if was, err := Forget(t.Context(), f.hosts["b"], "backup"); was != want || err != nil {
			t.Fatalf("Forget = %v, %v, want %v", was, err, want)
		}
	}
	f.wantDue("once it is forgotten", "", "never")
	f.call("1 03:02", "a", "backup 3")
	f.wantDue("after the next call", "", "2 03:00")
}

func TestSchedulesDifferOnlyAfterAnHourOnLiveHosts(t *testing.T) {
	f := newFleet(t)
	variants := func() string {
		return fmt.Sprint(f.state().Variants("backup", time.Hour))
	}
	for minute := 0; minute <= 60; minute += 4 {
		when := at("1 12:00").Add(time.Duration(minute) * time.Minute).Format("2 15:04")
		f.call(when, "a", "backup 3")
		f.call(when, "b", "backup 5")
		if got := variants(); minute < 60 && got != "[]" {
			t.Fatalf("after %d minutes, the variants = %s, want none", minute, got)
		}
	}
	if got, want := variants(), "[{0 3 * * * UTC [a]} {0 5 * * * UTC [b]}]"; got != want {
		t.Errorf("after an hour, the variants = %s, want %s", got, want)
	}
	f.call("1 13:03", "a", "backup 3")
	f.call("1 13:06", "a", "backup 3")
	if got := variants(); got != "[]" {
		t.Errorf("if b is down, the variants = %s, want none", got)
	}
	f.call("1 13:20", "a", "backup 3")
	f.call("1 13:20", "b", "backup 5")
	if got := variants(); got == "[]" {
		t.Error("once b calls again, there are no variants, want them at once")
	}
	f.call("1 13:21", "b", "backup 3")
	if got := variants(); got != "[]" {
		t.Errorf("once the files agree, the variants = %s, want none", got)
	}
	f.call("3 12:00", "b", "backup 3")
	f.call("3 12:01", "a", "backup 5")
	if got := variants(); got != "[]" {
		t.Errorf("during a deploy two days later, the variants = %s, want none", got)
	}
}

func TestCallersAreTheHostsThatStillCallAJob(t *testing.T) {
	f := newFleet(t)
	f.call("1 12:00", "b", "billing 3", "backup 4")
	f.call("1 12:00", "a", "billing 3", "backup 4")
	f.call("1 12:01", "a", "invoices 3", "backup 4")
	if got, want := fmt.Sprint(f.state().Callers()), "map[backup:[a b] billing:[b] invoices:[a]]"; got != want {
		t.Errorf("after a rename on a, the callers = %s, want %s", got, want)
	}
	f.call("1 12:06", "a", "invoices 3", "backup 4")
	if got, want := fmt.Sprint(f.state().Callers()), "map[backup:[a] invoices:[a]]"; got != want {
		t.Errorf("after b has stopped, the callers = %s, want %s", got, want)
	}
}

func TestJobIsDroppedUntilAnotherSchedulerRunsIt(t *testing.T) {
	f := newFleet(t)
	f.call("1 03:00", "a", "backup 3", "other 4")
	f.call("1 03:01", "a", "other 4")
	s := f.state()
	for _, tt := range []struct {
		name, lastRun string
		want          bool
	}{{"backup", "1 03:01", true}, {"backup", "2 03:00", false}, {"other", "1 03:00", false}, {"unknown", "1 03:00", false}} {
		if got := s.DroppedSince(tt.name, at(tt.lastRun)); got != tt.want {
			t.Errorf("DroppedSince(%s, %s) = %v, want %v", tt.name, tt.lastRun, got, tt.want)
		}
	}
}

func TestPastEditsAreNeitherCopiedNorWalkedAgain(t *testing.T) {
	f := newFleet(t)
	var r Reader
	read := func() State {
		state, err := r.Read(t.Context(), f.hosts["b"])
		if err != nil {
			t.Fatal(err)
		}
		return state
	}
	for edit := range 10 {
		f.call(fmt.Sprintf("1 12:%02d", edit), "a", "backup 3", fmt.Sprint("edited ", edit))
		read()
	}
	f.call("1 12:10", "b", "own 5")
	before := read()
	for _, text := range before.texts {
		if j := text.job("backup"); j != nil && j != before.Periods()["backup"][0].job {
			t.Fatal("each text has its own copy of the unchanged job, want one for all")
		}
	}
	f.call("1 12:11", "a", "backup 3", "edited 9")
	if after := read(); &after.Periods()["edited"][0] != &before.Periods()["edited"][0] {
		t.Error("a call without an edit has made the reader compute the periods again")
	}
	f.redis.SetTime(at("1 12:12"))
	if _, err := Forget(t.Context(), f.hosts["a"], "backup"); err != nil || read().Periods()["backup"] != nil {
		t.Errorf("after Forget (error %v), the reader still has the job", err)
	}
	f.call("1 12:13", "a", "backup 3", "edited 9")
	if got := read().Periods()["backup"]; len(got) != 1 || !got[0].Since.Equal(at("1 12:12")) {
		t.Errorf("after the next call, the periods = %v, want one since the Forget", got)
	}
}

func TestDeclarationsAreBounded(t *testing.T) {
	f := newFleet(t)
	large := jobapi.Crontab{Jobs: make([]jobapi.DeclaredJob, MaxJobs)}
	for edit := range 20 {
		for i := range large.Jobs {
			large.Jobs[i] = jobapi.DeclaredJob{Name: fmt.Sprintf("%0500d-%d", edit, i), Schedule: "@daily", TimeZone: "UTC+01:00"}
		}
		f.redis.SetTime(at("1 12:00").Add(time.Duration(edit) * time.Minute))
		if err := Write(t.Context(), f.hosts["a"], "file", large); err != nil {
			t.Fatal(err)
		}
	}
	s := f.state()
	fields, _ := f.redis.HKeys("peer:crontabs:{v1}:texts")
	if len(s.index.Spans) != 14 || len(fields) != 2*14 || len(s.Periods()) != MaxJobs {
		t.Errorf("Redis has %d spans, %d fields and %d jobs; want the 14 texts that fit in 8 MiB, and the jobs of the newest",
			len(s.index.Spans), len(fields), len(s.Periods()))
	}
	for what, crontab := range map[string]jobapi.Crontab{
		"too many jobs":       {Jobs: append(large.Jobs, large.Jobs[0])},
		"a job without name":  {Jobs: []jobapi.DeclaredJob{{}}},
		"a user of two lines": {User: "a\nb"},
	} {
		if err := Write(t.Context(), f.hosts["a"], "file", crontab); err == nil {
			t.Errorf("Write with %s = nil, want an error", what)
		}
	}
}
