package lockclient_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// outcomes returns "NAME NODE OUTCOME CODE" for each run that q selects.
func outcomes(t *testing.T, c *lockclient.Client, q lockclient.HistoryQuery) []string {
	t.Helper()
	runs, _, err := c.History(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, r := range runs {
		lines = append(lines, fmt.Sprint(r.Name, " ", r.Node, " ", r.Outcome, " ", r.ExitCode))
	}
	return lines
}

func recordRun(t *testing.T, c *lockclient.Client, r lockclient.RunReport) {
	t.Helper()
	if err := c.RecordRun(t.Context(), r); err != nil {
		t.Fatal(err)
	}
}

func TestHistoryReportsTheOutcomeOfEachRun(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	c := locktest.Started(t, lockclient.Config{URL: "redis://" + server.Addr(), Node: "a"})
	expect := func(when string, want ...string) {
		t.Helper()
		if got := outcomes(t, c, lockclient.HistoryQuery{Name: "job"}); !slices.Equal(got, want) {
			t.Errorf("%s: outcomes = %q, want %q", when, got, want)
		}
	}
	lock := locktest.Hold(t, c, "job")
	expect("a lock alone")
	first := lockclient.RunReport{Name: "job", Fence: lock.Fence(), Number: 1}
	silent := locktest.Started(t, lockclient.Config{URL: "redis://" + server.Addr(), NoHistory: true})
	recordRun(t, silent, first)
	expect("with NoHistory")
	recordRun(t, c, first)
	expect("after the start", "job a running 0")

	second := first
	second.Number = 2
	recordRun(t, c, second)
	expect("after a restart under the lock", "job a running 0", "job a vanished 0")

	end := first
	end.Outcome = lockclient.RunExited
	end.ExitCode = 3
	end.Reason = "two\tfields\nand two lines"
	recordRun(t, c, end)
	recordRun(t, c, first)
	expect("after an end, and a start that comes late", "job a running 0", "job a exited 3")

	if err := lock.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("without the lock", "job a vanished 0", "job a exited 3")
	if locks, err := c.List(t.Context()); err != nil || len(locks) != 0 {
		t.Errorf("List = %v, %v, want no locks", locks, err)
	}
	end.Outcome = lockclient.RunVanished
	if err := c.RecordRun(t.Context(), end); !errors.Is(err, lockclient.ErrBadReport) {
		t.Errorf("RecordRun of a vanished run = %v, want ErrBadReport", err)
	}
}

func TestHistoryFiltersByShardAndAge(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	c := locktest.Started(t, lockclient.Config{URL: "redis://" + server.Addr()})
	now := time.Now().Truncate(time.Second)
	run := func(after time.Duration, name, node string, kind lockclient.RunKind, code int) {
		now = now.Add(after)
		server.SetTime(now)
		recordRun(t, c, lockclient.RunReport{
			Name: name, Node: node, Kind: kind, Fence: uint64(now.UnixMicro()), Outcome: lockclient.RunExited, ExitCode: code,
		})
	}
	expect := func(q lockclient.HistoryQuery, want ...string) {
		t.Helper()
		if got := outcomes(t, c, q); !slices.Equal(got, want) {
			t.Errorf("%+v: outcomes = %q, want %q", q, got, want)
		}
	}
	run(time.Second, "mail/0", "a", lockclient.KindShard, 1)
	run(time.Second, "mail/1", "a", lockclient.KindShard, 1)
	run(time.Second, "mail/0", "b", lockclient.KindShard, 1)
	run(time.Second, "mail/out", "a", lockclient.KindPeriodic, 0)
	success := now
	run(time.Second, "mail/out", "a", lockclient.KindJob, 1)
	expect(lockclient.HistoryQuery{Name: "mail"}, "mail/0 b exited 1", "mail/1 a exited 1", "mail/0 a exited 1")
	expect(lockclient.HistoryQuery{PerName: 1, Limit: 2}, "mail/out a exited 1", "mail/0 b exited 1")
	got := locktest.Must[[]lockclient.RunSummary](t)(c.RunSummaries(t.Context()))
	want := []lockclient.RunSummary{
		{Name: "mail", Kind: lockclient.KindShard, OwnerChanges: 1},
		{Name: "mail/out", Kind: lockclient.KindPeriodic, LastSuccess: success.UTC()},
	}
	if !slices.Equal(got, want) {
		t.Errorf("history summaries = %+v, want %+v", got, want)
	}

	run(41*24*time.Hour, "mail/out", "a", lockclient.KindJob, 2)
	expect(lockclient.HistoryQuery{}, "mail/out a exited 2", "mail/out a exited 0")
}

// When a full Redis rejects a history write, locking must not be reported as unavailable.
func TestRejectedHistoryWriteIsNotALockError(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	server := locktest.StartRedis(t)
	c := locktest.Started(t, lockclient.Config{URL: "redis://" + server.Addr})
	report := lockclient.RunReport{Name: "job", Fence: locktest.Hold(t, c, "job", lockclient.WithTTL(time.Hour)).Fence()}
	// A new client tests whether it can write, and would rightly report a full Redis.
	testenv.Eventually(t, "the client has made its first ping and its first check", func() bool {
		stats := c.Stats()
		return stats.Latency > 0 && !stats.Term.Began.IsZero()
	})
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr})
	defer rdb.Close()
	locktest.Must[string](t)(rdb.ConfigSet(t.Context(), "maxmemory", "1").Result())
	if err := c.RecordRun(t.Context(), report); err == nil || !strings.Contains(fmt.Sprint(err), "OOM") {
		t.Errorf("RecordRun = %v, want an OOM error", err)
	}
	if err := c.Stats().LastError; err != nil {
		t.Errorf("Stats().LastError = %v, want nil", err)
	}
	if got := outcomes(t, c, lockclient.HistoryQuery{}); len(got) != 0 {
		t.Errorf("outcomes after the rejected write = %q, want none", got)
	}
}

func TestExpectedJobIntervalPersistsAcrossRunsUntilCleared(t *testing.T) {
	t.Parallel()
	const key = "peer:history:{v1}:runs"
	server := miniredis.RunT(t)
	c := locktest.Started(t, lockclient.Config{URL: "redis://" + server.Addr(), Node: "a"})
	var fence uint64
	run := func(expect time.Duration, schedule string) {
		fence++
		recordRun(t, c, lockclient.RunReport{Name: "job", Fence: fence, Expect: expect, Schedule: schedule})
		recordRun(t, c, lockclient.RunReport{Name: "job", Fence: fence, Outcome: lockclient.RunExited})
	}
	runInFormat2 := func(ninthField string) {
		fence++
		line := fmt.Sprintf("%d\t0\t%d\t%[2]d\texited\t0\tb\t%s\n", fence, time.Now().UnixMilli(), ninthField)
		server.HSet(key, "job", line+server.HGet(key, "job"))
	}
	check := func(when string, expect time.Duration, schedule string) {
		t.Helper()
		runs, _, err := c.History(t.Context(), lockclient.HistoryQuery{PerName: 2})
		if err != nil || runs[0].Fence != fence || runs[0].KeptExpect != expect || runs[0].Schedule != schedule {
			t.Errorf("%s: History = %+v, %v, want a first run with Fence %v, expected interval (KeptExpect) %v and Schedule %v", when, runs, err, fence, expect, schedule)
		}
	}
	run(time.Hour, "hourly")
	runInFormat2("")
	check("after a run of v0.6.0", time.Hour, "hourly")
	for range 3 {
		run(0, "")
	}
	check("when the stating run is not read", time.Hour, "hourly")
	if _, err := c.ForgetSummary(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	check("forgotten", 0, "")
	runInFormat2("")
	run(0, "")
	check("forgotten, and run again", 0, "")
	runInFormat2("\t60000")
	run(0, "")
	check("stated by v0.6.0", time.Minute, "")
	run(lockclient.ExpectNever, "")
	run(0, "")
	check("never", lockclient.ExpectNever, "")
	run(time.Hour, "two\nlines")
	check("a bad schedule", time.Hour, "")
	server.HDel(key, "\tjob")
	run(0, "")
	check("forgotten by v0.6.0", 0, "")
}

func TestHistoryStoresTheStopCauseOfEachRun(t *testing.T) {
	t.Parallel()
	c := locktest.Started(t, lockclient.Config{URL: "redis://" + miniredis.RunT(t).Addr()})
	for i, r := range []lockclient.RunReport{
		{StopCause: lockclient.StopHung},
		{StopCause: lockclient.StopSignal, Expect: time.Hour, Schedule: "hourly"},
		{},
		{StopCause: lockclient.StopHung},
		{StopCause: lockclient.StopInterrupt},
	} {
		r.Name = "job"
		r.Fence = uint64(i + 1)
		recordRun(t, c, r)
		r.Outcome = lockclient.RunYielded
		recordRun(t, c, r)
	}
	if _, err := c.ForgetSummary(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	runs, _, err := c.LatestRuns(t.Context(), []string{"job"}, 10)
	var got []string
	for _, r := range runs["job"] {
		got = append(got, fmt.Sprint(r.StopCause, ",", r.KeptExpect.Hours(), ",", r.Schedule))
	}
	want := []string{"interrupt,0,", "hung,1,hourly", ",1,hourly", "signal,1,hourly", "hung,0,"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("recorded runs = %q, %v, want %q", got, err, want)
	}
	err = c.RecordRun(t.Context(), lockclient.RunReport{Name: "job", StopCause: "a\tb"})
	if !errors.Is(err, lockclient.ErrBadReport) {
		t.Errorf("RecordRun with an unknown stop cause = %v, want ErrBadReport", err)
	}
}

func TestHistoryStoresTheForcedStopOfEachRun(t *testing.T) {
	t.Parallel()
	c := locktest.Started(t, lockclient.Config{URL: "redis://" + miniredis.RunT(t).Addr()})
	for i, r := range []lockclient.RunReport{
		{ForcedStop: lockclient.ForcedBackground},
		{ForcedStop: lockclient.ForcedKill, StopCause: lockclient.StopSignal, Expect: time.Hour, Schedule: "hourly"},
		{},
		{ForcedStop: lockclient.ForcedKill},
	} {
		r.Name = "job"
		r.Fence = uint64(i + 1)
		r.Outcome = lockclient.RunExited
		recordRun(t, c, r)
	}
	if _, err := c.ForgetSummary(t.Context(), "job"); err != nil {
		t.Fatal(err)
	}
	runs, _, err := c.LatestRuns(t.Context(), []string{"job"}, 10)
	var got []string
	for _, r := range runs["job"] {
		got = append(got, fmt.Sprint(r.ForcedStop, ",", r.StopCause, ",", r.Schedule))
	}
	want := []string{"killed,,", ",,hourly", "killed,signal,hourly", "background,,"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("recorded runs = %q, %v, want %q", got, err, want)
	}
	err = c.RecordRun(t.Context(), lockclient.RunReport{Name: "job", ForcedStop: "a\tb"})
	if !errors.Is(err, lockclient.ErrBadReport) {
		t.Errorf("RecordRun with an unknown forced stop = %v, want ErrBadReport", err)
	}
}
