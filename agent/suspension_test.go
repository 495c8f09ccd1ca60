package agent_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/shard"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster"
)

// workers counts the functions that run, and all that have started.
type workers struct{ running, started atomic.Int32 }

func (c *workers) run(ctx context.Context) error {
	c.started.Add(1)
	c.running.Add(1)
	defer c.running.Add(-1)
	<-ctx.Done()
	time.Sleep(2 * time.Second)
	return nil
}

func (c *workers) count() string { return fmt.Sprint(c.running.Load(), " of ", c.started.Load()) }

// startShards runs an election with four shards and a service on n, until stop is called.
func startShards(w *testcluster.World, n *testcluster.Node, redisAddr, name string, c *workers) (stop func()) {
	locks, err := lockclient.Start(lockclient.Config{URL: "redis://" + redisAddr, Dial: n.Dial})
	if err != nil {
		w.Fatal(err)
	}
	g, err := shard.Start(w.Context(), shard.Config{
		Name: name, Shards: 4, Agent: n.Client(), Locks: shard.InRedis(locks), History: true, Service: &api.ElectedService{Name: name, Port: 9000},
		Run: func(ctx context.Context, _ shard.Shard) error { return c.run(ctx) },
	})
	if err != nil {
		w.Fatal(err)
	}
	return func() {
		g.Close()
		locks.Close()
	}
}

// startLead runs Lead on n, until stop is called.
func startLead(w *testcluster.World, n *testcluster.Node, name string, c *workers) (stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = n.Client().Lead(ctx, name, api.LockOptions{TTL: time.Minute}, func(ctx context.Context, _ uint64) error { return c.run(ctx) })
	}()
	return func() {
		cancel()
		<-done
	}
}

func suspend(w *testcluster.World, n *testcluster.Node, name string, r api.SuspendRequest) {
	w.Helper()
	if _, err := n.Client().Suspend(w.Context(), name, r); err != nil {
		w.Fatal(err)
	}
}

func TestSuspendedShardsStopWithoutAnAlarmAndReturnOnce(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		a := w.Start(testcluster.Spec{Name: "a", Redis: true})
		b := w.Start(testcluster.Spec{Name: "b", Redis: true, Join: []string{a.Addr()}})
		w.Whole([]*testcluster.Node{a, b}, 10*time.Second)
		var mail, bystander workers
		defer startShards(w, a, r.Addr(), "mail", &mail)()
		defer startShards(w, b, r.Addr(), "mail", &mail)()
		defer startShards(w, a, r.Addr(), "bystander", &bystander)()
		w.Sleep(20 * time.Second)
		mail.started.Store(0)

		_, err := a.Client().Suspend(w.Context(), "mial", api.SuspendRequest{})
		requireKind(w, err, api.KindNoLock)
		_, err = a.Client().Suspend(w.Context(), "mail/1", api.SuspendRequest{})
		requireKind(w, err, api.KindNotPossible)
		_, err = a.Client().Suspend(w.Context(), "mail", api.SuspendRequest{Reason: "two\nlines"})
		requireKind(w, err, api.KindBadRequest)
		suspend(w, a, "mail", api.SuspendRequest{Reason: `<b>"disks"`, ForMS: time.Minute.Milliseconds()})
		running := func() string {
			work, err := b.Client().Work(w.Context(), "mail")
			return fmt.Sprint(len(work.Running), " ", err)
		}
		waitForValue(w, 0, "2 <nil>", running)
		waitForValue(w, 4*time.Second, "0 <nil>", running)
		waitForValue(w, 0, "0 of 0", mail.count)

		isQuiet := func() error {
			if s := w.Status(b); len(s.Verdict.Problems) > 0 {
				return fmt.Errorf("problems: %+v", s.Verdict.Problems)
			}
			return nil
		}
		w.Sleep(45 * time.Second)
		metrics, _ := b.Client().Raw(w.Context(), "GET", "/metrics", nil, nil)
		if want := `name="mail",reason="<b>\"disks\""}`; !strings.Contains(string(metrics), want) {
			w.Errorf("the metrics lack a suspension with %s", want)
		}
		d, err := b.Client().Doctor(w.Context(), "")
		if err != nil || strings.Contains(fmt.Sprint(d.Findings), "mail") {
			w.Errorf("the doctor finds %+v, %v; want nothing about mail", d.Findings, err)
		}
		waitForValue(w, 0, "0 of 0", mail.count)
		for range 30 {
			if err := isQuiet(); err != nil {
				w.Fatal(err)
			}
			w.Sleep(2 * time.Second)
		}
		waitForValue(w, 0, "4 of 4", mail.count)
		waitForValue(w, 0, "4 of 4", bystander.count)
	})
}

func TestSuspendedLeadStaysStoppedAcrossALossOfRedisAndARestart(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		var leaders workers
		defer startLead(w, n, "db", &leaders)()
		defer startLead(w, n, "db", &leaders)()
		waitForValue(w, 10*time.Second, "1 of 1", leaders.count)
		n.Stop()
		n.Restart(nil) // the resumed lease must still know that it leads
		w.Sleep(2 * time.Second)
		suspend(w, n, "db", api.SuspendRequest{})
		waitForValue(w, 4*time.Second, "0 of 1", leaders.count)

		n.Kill()
		r.RestartEmpty()
		n.Restart(nil)
		w.Sleep(2 * time.Minute)
		waitForValue(w, 0, "0 of 1", leaders.count)
		if s := w.Status(n).Suspensions; len(s) != 1 || s[0].Name != "db" || s[0].Until != nil {
			w.Fatalf("suspensions = %+v, want db without an end", s)
		}
		if err := n.Client().Resume(w.Context(), "db"); err != nil {
			w.Fatal(err)
		}
		requireKind(w, n.Client().Resume(w.Context(), "db"), api.KindNoLock)
		waitForValue(w, 2*time.Second, "1 of 2", leaders.count)
	})
}

func TestLockWithoutARoleIsWorkAndDoesNotPreventASuspension(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		if _, err := n.Client().Acquire(w.Context(), "db", api.LockOptions{Wait: time.Minute}); err != nil {
			w.Fatal(err)
		}
		defer startLead(w, n, "db", new(workers))()
		w.Sleep(time.Second)
		if lock, err := n.Client().Lock(w.Context(), "db"); err != nil || lock.Holder.Role != api.RoleWork {
			w.Errorf("Lock = %+v, %v, want a holder with the role work", lock, err)
		}
		if _, err := n.Client().Suspend(w.Context(), "db", api.SuspendRequest{}); err != nil {
			w.Errorf("Suspend = %v, want nil", err)
		}
	})
}

func TestProgramsJobIsReportedAfterALossOfRedisAndIfItIgnoresASuspension(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		run := func(code int) {
			lease, err := n.Client().Acquire(w.Context(), "backup", api.LockOptions{Wait: time.Minute})
			report := api.RunReport{Lease: lease.Lease, Kind: "periodic", Outcome: api.RunExited, ExitCode: code, ExpectMS: (26 * time.Hour).Milliseconds()}
			if err := errors.Join(err, n.Client().RecordRun(w.Context(), "backup", report), n.Client().Release(w.Context(), lease)); err != nil {
				w.Fatal(err)
			}
		}
		state := func() string {
			jobs, err := n.Client().Jobs(w.Context())
			alerts, _ := n.Client().Alerts(w.Context())
			out := fmt.Sprint(err)
			for _, j := range jobs.Jobs {
				out += fmt.Sprintf(", %s every %q %s", j.Name, j.Schedule, j.Problem)
			}
			for _, p := range alerts.Problems {
				if !p.Paused {
					out += ", " + p.Key
				}
			}
			return out
		}
		run(1)
		w.Sleep(61 * time.Second) // nobody asks for the status
		r.RestartEmpty()
		waitForValue(w, time.Minute, `<nil>, backup every "" unwatched, warning/unwatched`, state)
		run(1)
		waitForValue(w, 0, `<nil>, backup every "26h" failed, job/backup`, state)

		// These runs are not those of `peer job`, so they ignore a suspension.
		_, err := n.Client().Suspend(w.Context(), "backup", api.SuspendRequest{})
		requireKind(w, err, api.KindNotPossible)
		suspend(w, n, "backup", api.SuspendRequest{Force: true})
		w.Sleep(time.Minute)
		run(0)
		waitForValue(w, 0, `<nil>, backup every "26h" , suspension/backup`, state)
	})
}

// runPeriodic records a successful run of a job whose next one is overdue after expect.
func runPeriodic(w *testcluster.World, n *testcluster.Node, name string, expect time.Duration) {
	w.Helper()
	lease, err := n.Client().Acquire(w.Context(), name, api.LockOptions{Wait: time.Minute})
	report := api.RunReport{Lease: lease.Lease, Kind: "periodic", Outcome: api.RunExited, ExpectMS: expect.Milliseconds()}
	if err := errors.Join(err, n.Client().RecordRun(w.Context(), name, report), n.Client().Release(w.Context(), lease)); err != nil {
		w.Fatal(err)
	}
}

// Each job has run at 0 s, and is overdue after 100 s.
func TestSuspensionRestartsADeadlineOnlyIfItHasSkippedAStartOrCoveredIt(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		for _, name := range []string{"brief", "covered", "skipped"} {
			runPeriodic(w, n, name, 100*time.Second)
		}
		suspendFor := func(name string, d time.Duration) {
			suspend(w, n, name, api.SuspendRequest{Force: true, ForMS: d.Milliseconds()})
		}
		overdue := func() string {
			jobs, err := n.Client().Jobs(w.Context())
			out := fmt.Sprint(err)
			for _, j := range jobs.Jobs {
				if j.Problem == api.RunOverdue {
					out += " " + j.Name
				}
			}
			return out
		}
		w.Sleep(60 * time.Second)
		suspendFor("brief", 10*time.Second)
		suspendFor("covered", 60*time.Second)
		suspendFor("skipped", 10*time.Second)
		if err := jobapi.For(n.Client()).RecordSkip(w.Context(), "skipped"); err != nil {
			w.Fatal(err)
		}
		w.Sleep(70 * time.Second)
		suspendFor("brief", time.Second) // neither clears the problem nor forgets the skip
		suspendFor("skipped", time.Second)
		w.Sleep(20 * time.Second)
		waitForValue(w, 0, "<nil> brief", overdue)
		w.Sleep(20 * time.Second)
		waitForValue(w, 0, "<nil> brief skipped", overdue)
		w.Sleep(60 * time.Second)
		waitForValue(w, 0, "<nil> brief covered skipped", overdue)
	})
}
