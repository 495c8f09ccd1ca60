package agent_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/shard"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

func expectedProblems(w *testcluster.World, n *testcluster.Node) func() string {
	return func() string {
		s, err := n.Client().Status(w.Context())
		if err != nil || !s.Verdict.OK {
			w.Fatalf("verdict = %+v, %v; want OK", s.Verdict, err)
		}
		var problems []string
		for _, p := range s.Expected.Problems {
			problems = append(problems, fmt.Sprint(p.Name, " ", p.Problem))
		}
		return strings.Join(problems, ", ")
	}
}

func requireKind(w *testcluster.World, err error, want api.Kind) {
	w.Helper()
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Kind() != want {
		w.Fatalf("error = %v, want the kind %s", err, want)
	}
}

func TestStoppedShardGroupIsReportedUntilHistoryIsForgotten(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "p0", Redis: true})
		locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Dial: n.Dial})
		if err != nil {
			w.Fatal(err)
		}
		defer locks.Close()
		start := func(name string, history bool) *shard.Group {
			g, err := shard.Start(w.Context(), shard.Config{
				Name: name, Shards: 2, Agent: n.Client(), Locks: shard.InRedis(locks), History: history,
				Run: func(ctx context.Context, _ shard.Shard) error {
					<-ctx.Done()
					return nil
				},
			})
			if err != nil {
				w.Fatal(err)
			}
			return g
		}
		mail := start("mail", true)
		unrecorded := start("unrecorded", false)
		defer start("bystander", true).Close()
		w.Sleep(time.Minute)
		requireKind(w, n.Client().ForgetHistory(w.Context(), "mail"), api.KindLockHeld)
		mail.Close()
		unrecorded.Close()

		problems := expectedProblems(w, n)
		w.Sleep(24 * time.Second)
		waitForValue(w, 0, "", problems)
		w.Sleep(2 * time.Second)
		waitForValue(w, 0, "mail no_candidates", problems)
		metrics := func() string {
			text, _ := n.Client().Raw(w.Context(), "GET", "/metrics", nil, nil)
			return string(text)
		}
		if want := `peer_run_problem{cluster="peer",name="mail",problem="no_candidates"} 1`; !strings.Contains(metrics(), want) {
			w.Errorf("the metrics lack %s", want)
		}
		d, err := n.Client().Doctor(w.Context(), "")
		if err != nil || strings.Contains(fmt.Sprint(d.Findings), "mail") || !strings.Contains(fmt.Sprint(d.Notes), "peer history --forget mail") {
			w.Errorf("Doctor = %+v, %v; want a note about mail and no finding", d, err)
		}

		if err := n.Client().ForgetHistory(w.Context(), "mail"); err != nil {
			w.Fatal(err)
		}
		waitForValue(w, 0, "", problems)
		requireKind(w, n.Client().ForgetHistory(w.Context(), "mail"), api.KindNoLock)
		h, err := n.Client().History(w.Context(), api.HistoryQuery{Name: "mail"})
		if err != nil || len(h.Runs) != 2 || h.Runs[0].Node != "p0" || h.Runs[0].Reason != "this candidate is shutting down" || strings.Contains(metrics(), `name="mail"`) {
			w.Errorf("History = %+v, %v; want 2 runs, the newest ended by p0's shutdown, and no metric for mail", h, err)
		}

		mail = start("mail", true)
		w.Sleep(time.Second)
		mail.Close()
		waitForValue(w, 30*time.Second, "mail no_candidates", problems)
	})
}

// A job's recent runs are hourly, but its older runs include a longer gap. It must not be reported
// as overdue.
func TestJobIsNotOverdueIfOlderRunsHadALongerGap(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "p0", Redis: true})
		locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Dial: n.Dial})
		if err != nil {
			w.Fatal(err)
		}
		defer locks.Close()
		record := func(name string, hoursAgo int) {
			age := time.Duration(hoursAgo) * time.Hour
			err := locks.RecordRun(w.Context(), lockclient.RunReport{
				Name: name, Kind: lockclient.KindPeriodic, Fence: uint64(time.Now().Add(-age).UnixMicro()), Age: age, Outcome: lockclient.RunExited,
			})
			if err != nil {
				w.Fatal(err)
			}
		}
		record("by-day", 30)
		for hoursAgo := 20; hoursAgo >= 5; hoursAgo-- {
			record("by-day", hoursAgo)
			record("hourly", hoursAgo)
		}
		w.Sleep(time.Second)
		waitForValue(w, 2*time.Second, "hourly overdue", expectedProblems(w, n))
	})
}

func TestHistoryNameLimitWarnsOnlyIfJobsRunRepeatedly(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "p0", Redis: true})
		locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Dial: n.Dial})
		if err != nil {
			w.Fatal(err)
		}
		defer locks.Close()
		for round, want := range []bool{false, true} {
			for i := range 1000 {
				report := lockclient.RunReport{Name: fmt.Sprint("invoice-", i), Kind: lockclient.KindPeriodic, Fence: uint64(round + 1), Outcome: lockclient.RunExited}
				if err := locks.RecordRun(w.Context(), report); err != nil {
					w.Fatal(err)
				}
			}
			w.Sleep(time.Second)
			if s := w.Status(n); s.Expected.Known != 1000 || strings.Contains(fmt.Sprint(s.Warnings), "watch_limit") != want {
				w.Errorf("after %d runs: %d known names, warnings %v; want 1000, and a limit warning: %v", round+1, s.Expected.Known, s.Warnings, want)
			}
		}
	})
}

// Only the last of twelve shards keeps crashing, after runs that are too long to look like a stall.
func TestEveryShardIsExaminedForFailures(t *testing.T) {
	slow.Simulation(t)
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "p0", Redis: true})
		locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Dial: n.Dial})
		if err != nil {
			w.Fatal(err)
		}
		defer locks.Close()
		g, err := shard.Start(w.Context(), shard.Config{
			Name: "mail", Shards: 12, Agent: n.Client(), Locks: shard.InRedis(locks), History: true,
			Run: func(ctx context.Context, s shard.Shard) error {
				if s.Index == 11 && retry.Sleep(ctx, 30*time.Second) {
					return errors.New("crashed")
				}
				<-ctx.Done()
				return nil
			},
		})
		if err != nil {
			w.Fatal(err)
		}
		defer g.Close()
		w.Sleep(110 * time.Second)
		set, err := n.Client().ShardSet(w.Context(), "mail")
		if err != nil || set.State != api.WorkFailing || set.Shards[11].WorkState != api.WorkFailing || set.Shards[10].WorkState != api.WorkRunning {
			w.Errorf("ShardSet = %+v, %v; want the election and only its shard 11 failing", set, err)
		}
		if brief, err := n.Client().BriefShards(w.Context()); err != nil || brief.Elections[0].State != "" {
			w.Errorf("BriefShards = %+v, %v; want the election without a state", brief, err)
		}
	})
}

// Prometheus scrapes every agent, so Redis pays for a status once per host.
func TestStatusReadsEachStandbyOnlyOnce(t *testing.T) {
	const standbys = 5
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "p0", Redis: true})
		locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + r.Addr(), Dial: n.Dial})
		if err != nil {
			w.Fatal(err)
		}
		defer locks.Close()
		lock, err := locks.Acquire(w.Context(), "mail")
		if err != nil {
			w.Fatal(err)
		}
		run := lockclient.RunReport{Name: "mail", Kind: lockclient.KindLeader, Fence: lock.Fence(), Outcome: lockclient.RunRunning}
		if err := locks.RecordRun(w.Context(), run); err != nil {
			w.Fatal(err)
		}
		startCandidate(w, n, "mail", api.Candidacy{}).Own([]api.Owned{{Fence: lock.Fence()}})
		for range standbys {
			go locks.Acquire(w.Context(), "mail")
		}
		w.Sleep(10 * time.Second)
		var reads atomic.Int64
		r.(*testredis.Simulated).Mini().Server().SetPreHook(func(_ *server.Peer, cmd string, args ...string) bool {
			if cmd == "HGET" && args[0] == "peer:{mail}:w" {
				reads.Add(1)
			}
			return false
		})
		w.Status(n)
		w.Sleep(10 * time.Second) // the agent verifies its leader meanwhile
		if got := reads.Load(); got != standbys {
			w.Errorf("Redis read a standby %d times, want %d", got, standbys)
		}
	})
}
