package lockclient_test

import (
	"maps"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

func TestForgottenNameKeepsItsKindUntilItsNextRun(t *testing.T) {
	t.Parallel()
	c := locktest.Started(t, lockclient.Config{URL: "redis://" + miniredis.RunT(t).Addr()})
	var fence uint64
	run := func(name string, kind lockclient.RunKind) {
		fence++
		recordRun(t, c, lockclient.RunReport{Name: name, Kind: kind, Fence: fence, Outcome: lockclient.RunExited, ExitCode: 1})
	}
	want := map[string]lockclient.RunKind{
		"cron": lockclient.KindLeader, "mail/0": lockclient.KindShard, "mail/1": lockclient.KindShard,
		"backup": lockclient.KindPeriodic, "backup/1": lockclient.KindPeriodic, "export": lockclient.KindPeriodic,
	}
	for name, kind := range want {
		run(name, kind)
	}
	for _, name := range []string{"cron", "cron", "mail", "backup", "export"} { // a repetition changes nothing
		if _, err := c.ForgetSummary(t.Context(), name); err != nil {
			t.Fatal(err)
		}
	}
	run("export", lockclient.KindPeriodic)
	want["export"] = ""
	want["backup/1"] = "" // a job of its own, and not a shard

	runs, _, err := c.History(t.Context(), lockclient.HistoryQuery{PerName: 1})
	got := map[string]lockclient.RunKind{}
	for _, r := range runs {
		got[r.Name] = r.ForgottenAs
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("ForgottenAs of the newest runs = %v, %v, want %v", got, err, want)
	}
}
