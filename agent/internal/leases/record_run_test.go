package leases

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

func TestRestartedAgentCompletesOnlyAnOrphanedRun(t *testing.T) {
	expire := (*lockclient.Lock).Abandon
	keep := func(l *lockclient.Lock) {
		_ = l.AtLeast(time.Hour)
		_ = l.Release(context.Background())
	}
	for name, tt := range map[string]struct {
		end      func(*lockclient.Lock)
		node     string
		recorded lockclient.RunOutcome
		ageMS    int64
		want     lockclient.RunOutcome
	}{
		"expired":           {expire, "here", "", 60_000, lockclient.RunExited},
		"released and kept": {keep, "here", "", 60_000, lockclient.RunExited},
		"still held":        {func(*lockclient.Lock) {}, "here", "", 60_000, lockclient.RunRunning},
		"on another host":   {expire, "there", "", 60_000, lockclient.RunVanished},
		"another start":     {expire, "here", "", 30_000, lockclient.RunVanished},
		"already ended":     {expire, "here", lockclient.RunLost, 60_000, lockclient.RunLost},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, w *fixture) {
				ctx := t.Context()
				lock, err := w.other.Acquire(ctx, "job")
				if err != nil {
					t.Fatal(err)
				}
				err = w.other.RecordRun(ctx, lockclient.RunReport{Name: "job", Node: tt.node, Fence: lock.Fence(), Outcome: tt.recorded})
				if err != nil {
					t.Fatal(err)
				}
				tt.end(lock)
				time.Sleep(time.Minute)

				restarted := New(Config{Locks: w.other, Node: "here", Waiters: 1, Logger: hclog.NewNullLogger()})
				defer restarted.Close()
				err = restarted.RecordRun(ctx, "job", api.RunReport{Lease: strings.Repeat("0", resumableIDLength), Outcome: api.RunExited, AgeMS: tt.ageMS})
				if accepted := err == nil; accepted != (tt.want == lockclient.RunExited) {
					t.Errorf("RecordRun = %v, want success only for an orphaned run", err)
				}
				runs, _, err := w.other.LatestRuns(ctx, []string{"job"}, 2)
				if got := runs["job"]; len(got) != 1 || got[0].Outcome != tt.want {
					t.Errorf("LatestRuns = %+v, %v; want one run with the outcome %s", got, err, tt.want)
				}
			})
		})
	}
}
