package alerts

import (
	"context"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// A site is a cluster of fake agents with one recipient.
type site struct {
	*testing.T
	dir       string
	log       api.AlertLog
	problems  map[string][]string // the keys that each host sees; those of "" are seen by all
	rebooting []string
	suspended []string
	jobs      []api.Job
	isDown    map[string]bool // agents
	cIsBackAt time.Time       // until then, all hosts see the problem member/c
	redisDown bool
	mailerErr error
}

func withSite(t *testing.T, scenario func(*site)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		s := &site{T: t, dir: dir, problems: map[string][]string{}, isDown: map[string]bool{}}
		s.expect("all is well", "")
		scenario(s)
	})
}

type fakeAgent struct {
	*site
	host string
}

func (a fakeAgent) Alerts(context.Context) (api.Alerts, error) {
	if a.isDown[a.host] {
		return api.Alerts{}, &api.UnreachableError{Err: errors.New("connection refused")}
	}
	out := api.Alerts{Node: a.host, HasRedis: true, Rebooting: a.rebooting, Suspended: a.suspended}
	for _, host := range []string{"a", "b"} {
		if !a.isDown[host] {
			out.Alive = append(out.Alive, host)
		}
	}
	keys := append(a.problems[""], a.problems[a.host]...)
	if time.Now().Before(a.cIsBackAt) {
		keys = append(keys, "member/c")
	}
	if a.redisDown {
		keys = []string{"redis/" + a.host}
	}
	for _, key := range keys {
		kind, subject, _ := strings.Cut(key, "/")
		out.Problems = append(out.Problems, describe.NewProblem(api.SubjectKind(kind), subject, "", "since "+time.Now().String()+"\nRESOLVED forged: line"))
	}
	return out, nil
}

func (a fakeAgent) AlertLog(context.Context, string) (api.AlertLog, error) {
	if a.redisDown || a.isDown[a.host] {
		return api.AlertLog{}, api.KindRedis.Problem("down", "")
	}
	return a.log, nil
}

func (a fakeAgent) UpdateAlertLog(_ context.Context, _ string, u api.AlertLogUpdate) error {
	a.log = u.Log
	return nil
}

func (a fakeAgent) Jobs(context.Context) (api.Jobs, error) { return api.Jobs{Jobs: a.jobs}, nil }

func (a fakeAgent) Do(ctx context.Context, _ string, _ api.LockOptions, f func(context.Context, uint64) error) error {
	return f(ctx, 1)
}

var lineStart = regexp.MustCompile(`(?m)^[A-Z]+ [^:]+`)

// expect runs the cron line of both hosts for two minutes, and compares the verbs and keys that they send. A | ends a message.
func (s *site) expect(when, want string) {
	s.Helper()
	var messages []string
	for _, host := range []string{"a", "b", "b", "a"} {
		err := Run(s.Context(), Config{
			Name: "ops", Host: host, After: 30 * time.Second, Remind: 24 * time.Hour, Agent: fakeAgent{s, host},
			File: &File{Path: filepath.Join(s.dir, host), Warn: func(err error) { s.Error(err) }},
			Send: func(message string) error {
				if s.mailerErr == nil {
					messages = append(messages, strings.Join(lineStart.FindAllString(message, -1), ", "))
				}
				return s.mailerErr
			},
		})
		if !errors.Is(err, s.mailerErr) {
			s.Fatalf("%s: Run on %s = %v, want %v", when, host, err, s.mailerErr)
		}
	}
	if got := strings.Join(messages, " | "); got != want {
		s.Fatalf("%s: sent %q, want %q", when, got, want)
	}
}

func TestProblemIsToldOnceRemindedDailyAndResolvedOnce(t *testing.T) {
	withSite(t, func(s *site) {
		s.problems[""] = []string{"job/backup"}
		s.mailerErr = errors.New("the mailer is broken")
		s.expect("with a broken mailer", "")
		s.mailerErr = nil
		s.expect("with a working mailer", "PROBLEM job/backup")
		time.Sleep(23 * time.Hour)
		s.problems[""] = []string{"job/backup", "service/web"}
		s.expect("at a second problem", "PROBLEM service/web")
		time.Sleep(time.Hour)
		s.expect("a day after the first", "STILL job/backup, STILL service/web")
		s.problems[""] = nil
		s.jobs = []api.Job{{Name: "backup", LastRun: successAt(time.Now())}}
		s.expect("after the recovery", "RESOLVED job/backup, RESOLVED service/web")
	})
}

func successAt(end time.Time) *api.Run {
	return &api.Run{Node: "b", Outcome: api.RunExited, ExitCode: new(0), Ended: &end}
}

func TestSuspendedElectionIsNotResolved(t *testing.T) {
	withSite(t, func(s *site) {
		s.problems[""] = []string{"election/db"}
		s.expect("while it crashes", "PROBLEM election/db")
		s.problems[""] = nil
		s.suspended = []string{"election/db"}
		s.expect("once it is suspended", "NOTICE election/db")
	})
}

// An operator suspends a failed job, repairs it and runs it by hand, all between two calls.
func TestSuspendedJobIsResolvedByARunByHand(t *testing.T) {
	withSite(t, func(s *site) {
		s.problems[""] = []string{"job/backup"}
		s.expect("after the failure", "PROBLEM job/backup")
		s.problems[""] = nil
		s.suspended = []string{"job/backup"}
		s.jobs = []api.Job{{Name: "backup", LastRun: successAt(time.Now()), Suspension: &api.Suspension{}}}
		s.expect("after the run by hand", "RESOLVED job/backup")
	})
}

func TestJobIsNotResolvedWithoutARun(t *testing.T) {
	for name, jobs := range map[string][]api.Job{
		"forgotten": nil,
		"lost":      {{Name: "backup", Problem: api.RunUnwatched}},
		"resumed":   {{Name: "backup", LastRun: successAt(time.Time{}), NextDue: new(time.Now())}},
		"suspended": {{Name: "backup", LastRun: &api.Run{}, Suspension: &api.Suspension{}}},
	} {
		withSite(t, func(s *site) {
			s.problems[""] = []string{"job/backup"}
			s.expect(name, "PROBLEM job/backup")
			s.problems[""] = nil
			s.jobs = jobs
			s.expect(name, "NOTICE job/backup")
		})
	}
}

func TestBriefProblemsAndRebootsSendNothing(t *testing.T) {
	withSite(t, func(s *site) {
		s.cIsBackAt = time.Now().Add(29 * time.Second)
		s.expect("after a brief failure", "")
		s.rebooting = []string{"c"}
		s.problems[""] = []string{"warning/redis_no_failover"}
		s.expect("during a reboot", "")
		s.rebooting = nil
		s.expect("if the warning outlasts the reboot", "PROBLEM warning/redis_no_failover")
	})
}

func TestProblemOfOneHostIsNotResolvedByTheOthers(t *testing.T) {
	withSite(t, func(s *site) {
		s.problems["a"] = []string{"warning/redis_password"}
		s.expect("while only a sees it", "PROBLEM warning/redis_password")
		s.isDown["a"] = true
		s.expect("once a is gone", "PROBLEM agent/a | RESOLVED warning/redis_password")
	})
}

func TestEachHostTellsAnOutageOfRedisAndOneTellsTheLoss(t *testing.T) {
	withSite(t, func(s *site) {
		s.problems[""] = []string{"job/backup"}
		s.expect("before the outage", "PROBLEM job/backup")
		s.redisDown = true
		s.expect("during the outage", "PROBLEM redis/a | PROBLEM redis/b")
		s.isDown["a"] = true
		s.expect("without an agent", "PROBLEM agent/a")
		s.isDown["a"] = false
		s.redisDown = false
		s.log = api.AlertLog{}
		s.problems[""] = nil
		s.expect("after an empty restart", "RESOLVED redis/a, RESOLVED agent/a, NOTICE redis_data | RESOLVED redis/b")
	})
}
