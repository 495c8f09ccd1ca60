package agent_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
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
		if fix := w.Status(n).Verdict.Problems[0].Fix; !strings.Contains(fix, "`peer cron --now dead FILE`") {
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
		waitForValue(w, 0, "backup ok", state)
		r.RestartEmpty()
		w.Sleep(time.Minute)
		declare(w, n, "", "backup 0 0 1 7 *")
		waitForValue(w, 0, "backup unwatched, warning/unwatched", state)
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
		declare(w, b, "", "backup 0 0 1 7 *")
		waitForValue(w, 0, "backup idle", state)
	})
}
