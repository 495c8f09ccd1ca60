package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/declared"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/testcluster"
)

// declare does what a call of `peer cron` on n does. Each job is "NAME EXPRESSION".
func declare(w *testcluster.World, n *testcluster.Node, mistake string, jobs ...string) {
	w.Helper()
	crontab := jobapi.Crontab{User: "app", FirstMistake: mistake, Mistakes: min(len(mistake), 1)}
	for _, job := range jobs {
		name, expression, _ := strings.Cut(job, " ")
		crontab.Jobs = append(crontab.Jobs, jobapi.DeclaredJob{Name: name, Schedule: expression, TimeZone: "UTC"})
	}
	if err := jobapi.For(n.Client()).DeclareCrontab(w.Context(), "file", crontab); err != nil {
		w.Fatal(err)
	}
}

// jobsAndProblems describes the state of each job, and lists the keys of the problems.
func jobsAndProblems(w *testcluster.World, n *testcluster.Node) func() string {
	return func() string {
		jobs, err := n.Client().Jobs(w.Context())
		alerts, alertsErr := n.Client().Alerts(w.Context())
		var out []string
		for _, j := range jobs.Jobs {
			out = append(out, fmt.Sprint(j.Name, " ", j.State))
		}
		for _, p := range alerts.Problems {
			if !p.Paused {
				out = append(out, p.Key)
			}
		}
		if err := errors.Join(err, alertsErr); err != nil {
			return err.Error()
		}
		return strings.Join(out, ", ")
	}
}

func TestDeclaredJobIsWatchedBeforeItsFirstRun(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		state := jobsAndProblems(w, n)
		declare(w, n, "", "dead * * * * *", "paused * * * * *", "yearly 0 0 1 7 *")
		waitForValue(w, 0, "dead idle, paused idle, yearly idle", state)
		if jobs, _ := n.Client().Jobs(w.Context()); jobs.Jobs[2].Schedule != "0 0 1 7 *" || jobs.Jobs[2].NextDue.Format("Jan 2") != "Jul 1" {
			w.Errorf("the yearly job = %+v, want its schedule and its next time", jobs.Jobs[2])
		}
		suspend(w, n, "paused", api.SuspendRequest{})
		w.Sleep(7 * time.Minute)
		waitForValue(w, 0, "dead overdue, paused suspended, yearly idle, job/dead", state)
		if fix := w.Status(n).Verdict.Problems[0].Fix; !strings.Contains(fix, "`peer cron --now dead FILE` as the user app on a") {
			w.Errorf("the fix = %q, want the command that reruns the line", fix)
		}
		declare(w, n, "", "dead 0 0 1 7 *", "paused * * * * *")
		if err := n.Client().Resume(w.Context(), "paused"); err != nil {
			w.Fatal(err)
		}
		waitForValue(w, 0, "dead overdue, paused idle, job/dead", state)
		if err := n.Client().ForgetHistory(w.Context(), "dead"); err != nil {
			w.Fatal(err)
		}
		waitForValue(w, 0, "paused idle", state)
	})
}

func TestDeclarationClearsNoLossOfTheHistory(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		state := jobsAndProblems(w, n)
		declare(w, n, "", "backup 0 0 1 7 *")
		runPeriodic(w, n, "backup", time.Hour)
		declare(w, n, "") // the file was truncated
		waitForValue(w, 0, "backup undeclared", state)
		r.RestartEmpty()
		w.Sleep(time.Minute)
		declare(w, n, "", "backup 0 0 1 7 *")
		waitForValue(w, 0, "backup unwatched, warning/unwatched", state)
	})
}

func TestDeclaredJobIsOverdueAfterALossOfTheHistory(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		r := w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		state := jobsAndProblems(w, n)
		runPeriodic(w, n, "backup", time.Hour)
		waitForValue(w, 0, "backup ok", state)
		r.RestartEmpty()
		w.Sleep(time.Minute)
		declare(w, n, "", "backup * * * * *")
		waitForValue(w, 0, "backup unwatched, warning/unwatched", state)
		w.Sleep(8 * time.Minute)
		waitForValue(w, 0, "backup overdue, job/backup", state)
		if job := onlyJob(w, n); job.NotRunYet || strings.Contains(w.Status(n).Verdict.Problems[0].Text, "never") {
			w.Errorf("the job = %+v, with the problems %+v; want no claim that it has never run", job, w.Status(n).Verdict.Problems)
		}
	})
}

func TestAdviceForAFailedLineNamesItsLogAndNeedsNoFileAtTheDefaultPath(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		crontab := jobapi.Crontab{User: "shop", Jobs: []jobapi.DeclaredJob{{Name: "backup", Schedule: "@yearly", TimeZone: "UTC"}}}
		lease, err := n.Client().Acquire(w.Context(), "backup", api.LockOptions{Wait: time.Minute})
		report := api.RunReport{Lease: lease.Lease, Kind: "periodic", Outcome: api.RunExited, ExitCode: 3}
		err = errors.Join(err, n.Client().RecordRun(w.Context(), "backup", report),
			jobapi.For(n.Client()).DeclareCrontab(w.Context(), declared.FileID(declared.DefaultPath), crontab))
		if err != nil {
			w.Fatal(err)
		}
		want := "its output is in cron's mail or in `journalctl -t peer-cron` on a; to repeat it, run `peer cron --now backup` as the user shop on a;"
		if problems := w.Status(n).Verdict.Problems; !strings.Contains(fmt.Sprint(problems), want) {
			w.Errorf("the problems = %v, want the fix %q", problems, want)
		}
	})
}

func onlyJob(w *testcluster.World, n *testcluster.Node) api.Job {
	w.Helper()
	jobs, err := n.Client().Jobs(w.Context())
	if err != nil || len(jobs.Jobs) != 1 {
		w.Fatalf("Jobs = %+v, %v; want one job", jobs, err)
	}
	return jobs.Jobs[0]
}

func TestJobWhoseLineIsBrokenEverywhereIsUndeclaredAndKeepsItsDeadline(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		w.StartRedis()
		n := w.Start(testcluster.Spec{Name: "a", Redis: true})
		state := jobsAndProblems(w, n)
		declare(w, n, "", "backup 0 0 1 7 *")
		if job := onlyJob(w, n); !job.NotRunYet || fmt.Sprint(job.Hosts) != "[a]" || job.Warnings != nil {
			w.Errorf("the new job = %+v, want one that has not run yet, on a, without warnings", job)
		}
		runPeriodic(w, n, "backup", 10*time.Minute)
		broken := jobapi.Crontab{User: "app", Mistakes: 3, FirstMistake: "line 7 has an error"}
		if err := jobapi.For(n.Client()).DeclareCrontab(w.Context(), "file", broken); err != nil {
			w.Fatal(err)
		}
		waitForValue(w, 0, "backup undeclared, warning/cron_error", state)
		job := onlyJob(w, n)
		if len(job.Warnings) != 1 || !strings.HasSuffix(job.Warnings[0].Text, "has errors: for the user app on a") || job.Hosts != nil {
			w.Errorf("the job = %+v, want no hosts, and a warning that names no line", job)
		}
		if text := w.Status(n).Verdict.Problems[0].Text; !strings.HasSuffix(text, "line 7 has an error (the first of 3 errors)") {
			w.Errorf("the problem = %q, want the first error with the count", text)
		}
		w.Sleep(11 * time.Minute)
		waitForValue(w, 0, "backup overdue, job/backup", state)
		if fix := w.Status(n).Verdict.Problems[0].Fix; !strings.Contains(fix, "restore or correct its line") {
			w.Errorf("the fix = %q, want it to name the missing line", fix)
		}
		runPeriodic(w, n, "backup", 10*time.Minute) // it has moved to `peer job`
		waitForValue(w, 0, "backup ok", state)
	})
}

func TestErrorsAndLastingDifferencesInCrontabsAreProblems(t *testing.T) {
	testcluster.Virtual(t, func(w *testcluster.World) {
		w.StartRedis()
		a := w.Start(testcluster.Spec{Name: "a", Redis: true})
		b := w.Start(testcluster.Spec{Name: "b", Redis: true, Join: []string{a.Addr()}})
		w.Sleep(5 * time.Second)
		state := jobsAndProblems(w, a)
		declare(w, b, "line 3: the job has no name")
		declare(w, a, "line 7: the job has no name")
		waitForValue(w, 0, "warning/cron_error", state)
		if text := w.Status(a).Verdict.Problems[0].Text; !strings.Contains(text, "on a, line 7") || !strings.Contains(text, "on b, line 3") {
			w.Errorf("the problem = %q, want the error of each file", text)
		}
		for range 16 {
			declare(w, a, "", "backup 0 0 1 7 *")
			declare(w, b, "", "backup 0 0 2 7 *")
			waitForValue(w, 0, "backup idle", state)
			w.Sleep(230 * time.Second)
		}
		waitForValue(w, 0, "backup idle, warning/cron_differs", state)
		want := "backup has '0 0 1 7 *' (UTC) on a, and '0 0 2 7 *' (UTC) on b"
		if alerts, _ := a.Client().Alerts(w.Context()); !strings.Contains(alerts.Problems[0].Text+alerts.Problems[0].Detail, want) {
			w.Errorf("the problem = %+v, want %q", alerts.Problems[0], want)
		}
		if job := onlyJob(w, a); len(job.Warnings) != 1 || !strings.Contains(job.Warnings[0].Text, want) {
			w.Errorf("the job's warnings = %+v, want %q", job.Warnings, want)
		}
		declare(w, b, "", "backup 0 0 1 7 *")
		waitForValue(w, 0, "backup idle", state)
	})
}
