package alerts

import (
	"errors"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/base/warning"
)

var errMailer = errors.New("the mailer is broken")

func TestProblemIsToldOnceRemindedDailyAndResolvedOnce(t *testing.T) {
	withSite(t, func(s *site) {
		s.runJob("backup", 1)
		s.mailerErr = errMailer
		s.expect("with a broken mailer", "")
		s.mailerErr = nil
		s.wantText(s.expect("with a working mailer", "PROBLEM job/backup"), "; fix: repair it\n")
		time.Sleep(23 * time.Hour)
		s.setInstances("web", "---")
		s.suspensions = []api.Suspension{{Name: "backup", Reason: "new disks", By: "root on a"}}
		s.expect("at a second problem", "PROBLEM service/web")
		time.Sleep(time.Hour)
		s.wantText(s.expect("a day after the first", "STILL service/web, STILL job/backup"),
			"it is suspended: new disks (root on a, until it is resumed); fix: repair it\n")
		s.runJob("backup", 0)
		s.byHand = true
		s.setInstances("web", "+++")
		s.wantText(s.expect("after the recovery", "RESOLVED job/backup, RESOLVED service/web"), "has succeeded on b, in a run by hand\n")
	})
}

func TestProblemThatEndsBeforeItCanBeSentIsToldLate(t *testing.T) {
	withSite(t, func(s *site) {
		s.mailerErr = errMailer
		s.runJob("upload", 1)
		s.hosts["a"].agentDown = true
		s.expect("while the uplink is down", "")
		s.runJob("upload", 0)
		s.hosts["a"].agentDown = false
		s.expect("while it is still down", "")
		if len(s.log.Open) > 0 {
			t.Errorf("open = %v, want none, because none was told", s.log.Open)
		}
		s.mailerErr = nil
		got := s.expect("afterwards", "PROBLEM agent/a, PROBLEM member/a, PROBLEM job/upload, RESOLVED agent/a, RESOLVED job/upload | RESOLVED member/a")
		s.wantText(got, "PROBLEM job/upload: this could not be sent 3m45s ago: job_failed")
	})
}

func TestServiceIsToldAgainWhenItGetsWorseAndResolvedOnlyByMoreInstances(t *testing.T) {
	for name, steps := range map[string][][2]string{
		"it goes down":       {{"++-", "PROBLEM"}, {"+--", ""}, {"---", "PROBLEM"}, {"+--", ""}, {"---", ""}, {"+++", "RESOLVED"}},
		"its last expires":   {{"-  ", "PROBLEM"}, {"   ", "NOTICE"}},
		"one of them expire": {{"++-", "PROBLEM"}, {"++ ", "NOTICE"}},
		"it is replaced":     {{"-  ", "PROBLEM"}, {" + ", "RESOLVED"}},
	} {
		withSite(t, func(s *site) {
			for _, step := range steps {
				s.setInstances("web", step[0])
				want := step[1]
				if want != "" {
					want += " service/web"
				}
				s.expect(name+", at "+step[0], want)
			}
		})
	}
}

func TestElectionIsResolvedOnlyWhileItRuns(t *testing.T) {
	for want, end := range map[string]func(*site){
		"RESOLVED election/db": func(s *site) { s.election = api.WorkRunning },
		"NOTICE election/db":   func(s *site) { s.suspensions = []api.Suspension{{Name: "db"}} },
	} {
		withSite(t, func(s *site) {
			s.election = api.WorkFailing
			s.expect("while it crashes", "PROBLEM election/db")
			s.election = api.WorkUnconfirmed
			s.expect("while its lock is merely held", "")
			end(s)
			s.expect("at its end", want)
		})
	}
}

func TestJobIsNotResolvedWithoutARun(t *testing.T) {
	longAgo := &api.Run{Outcome: api.RunExited, ExitCode: new(0), Ended: new(time.Time{})}
	for name, job := range map[string]api.Job{
		"forgotten": {},
		"lost":      {Name: "backup", State: api.WorkUnwatched, Problem: api.RunUnwatched},
		"resumed":   {Name: "backup", LastRun: longAgo, NextDue: new(time.Now())},
		"suspended": {Name: "backup", LastRun: &api.Run{}, Suspension: &api.Suspension{}},
	} {
		withSite(t, func(s *site) {
			s.runJob("backup", 1)
			s.expect(name, "PROBLEM job/backup")
			s.jobs["backup"] = job
			s.expect(name, "NOTICE job/backup")
		})
	}
}

func TestOverdueJobIsJudgedByTheEndOfItsRun(t *testing.T) {
	for code, want := range []string{"RESOLVED job/backup", "PROBLEM job/backup"} {
		withSite(t, func(s *site) {
			s.jobs["backup"] = api.Job{Name: "backup", Problem: api.RunOverdue}
			s.expect("while it is overdue", "PROBLEM job/backup")
			s.jobs["backup"] = api.Job{Name: "backup", Running: &api.Run{}}
			s.expect("while it runs", "")
			s.runJob("backup", code)
			s.expect("at its end", want)
		})
	}
}

func TestEndOfAFlappingProblemWaitsForFifteenHealthyMinutes(t *testing.T) {
	withSite(t, func(s *site) {
		for run, want := range []string{"PROBLEM job/sync", "RESOLVED job/sync", "PROBLEM job/sync", "", "", "", "", "", "", ""} {
			s.runJob("sync", 1-run%2)
			s.expect("while it alternates", want)
		}
		time.Sleep(11 * time.Minute)
		s.expect("until the 15th minute", "")
		s.expect("in the 16th", "RESOLVED job/sync")
		time.Sleep(time.Hour)
		s.runJob("sync", 1)
		s.expect("an hour later", "PROBLEM job/sync")
		s.runJob("sync", 0)
		s.expect("at once after that", "RESOLVED job/sync")
	})
}

func TestSuccessByHandEndsTheQuietMinutes(t *testing.T) {
	withSite(t, func(s *site) {
		for range 3 {
			s.byHand = false
			s.runJob("sync", 1)
			s.expect("after a failure", "PROBLEM job/sync")
			s.byHand = true
			s.runJob("sync", 0)
			s.expect("after the fix", "RESOLVED job/sync")
		}
	})
}

func TestFirstRunOfAJobIsAwaitedIfOnlyALockPrecedesIt(t *testing.T) {
	withSite(t, func(s *site) {
		s.jobs["backup"] = api.Job{Name: "backup", Problem: api.RunOverdue}
		s.expect("while it is overdue", "PROBLEM job/backup")
		s.runJob("backup", 0)
		s.jobs["backup"] = api.Job{Name: "backup", LastRun: s.jobs["backup"].LastRun, Running: &api.Run{ExpectMS: 60_000}}
		s.expect("while it runs", "")
		s.runJob("backup", 1)
		s.expect("when it fails", "PROBLEM job/backup")
	})
}

func TestLostHistoryIsNotResolvedByAMissedRun(t *testing.T) {
	withSite(t, func(s *site) {
		s.hosts["a"].warnings = []string{warning.Unwatched}
		s.expect("after the loss", "PROBLEM warning/unwatched")
		s.hosts["a"].warnings = nil
		s.jobs["backup"] = api.Job{Name: "backup", Problem: api.RunOverdue}
		s.expect("after the missed time", "PROBLEM job/backup, NOTICE warning/unwatched")
	})
}

func TestRefusalByTheAgentIsToldLikeItsDeath(t *testing.T) {
	withSite(t, func(s *site) {
		s.hosts["a"].isRefused = true
		s.runJob("backup", 1)
		got := s.expect("while a is refused", "PROBLEM agent/a | PROBLEM job/backup")
		s.wantText(got, "access.operator_group, or pass the agent's token")
		err := Test(t.Context(), Config{Agent: fakeAgent{s, "a"}, File: s.hosts["a"]})
		if code, _ := exit.CodeOf(err); code != exit.Refused {
			t.Errorf("Test = %v, with the exit status %d, want 77", err, code)
		}
		s.hosts["a"].isRefused = false
		s.expect("once it is an operator", "RESOLVED agent/a")
	})
}

func TestBriefProblemsAndRebootsSendNothing(t *testing.T) {
	withSite(t, func(s *site) {
		s.hosts["c"].state = api.StateFailed
		returns := time.Now().Add(14 * time.Second)
		s.beforeLook = func() {
			if time.Now().After(returns) {
				s.hosts["c"].state = api.StateAlive
			}
		}
		s.expect("after a brief failure", "")
		s.beforeLook = nil
		s.hosts["c"].state = api.StateLeft
		s.hosts["a"].warnings = []string{warning.RedisNoFailover}
		s.expect("during a reboot", "")
		s.hosts["c"].state = api.StateAlive
		s.expect("if the warning outlasts the reboot", "PROBLEM warning/redis_no_failover")
	})
}

func TestWarningIsResolvedOnlyByTheHostThatHasFoundIt(t *testing.T) {
	withSite(t, func(s *site) {
		s.hosts["c"].state = api.StateSuspect
		s.hosts["c"].warnings = []string{warning.AddressUnreachable}
		s.expect("while c is suspect", "PROBLEM member/c | PROBLEM warning/address_unreachable")
		s.expect("while nothing changes", "")
		s.hosts["c"].state = api.StateFailed
		s.expect("once c is gone", "PROBLEM member/c, NOTICE warning/address_unreachable")
	})
}

func TestLastHostTellsOnlyWhatItKnowsFirstHand(t *testing.T) {
	withSite(t, func(s *site) {
		s.setInstances("own", "+  ")
		s.setInstances("theirs", " ++")
		s.setInstances("known", "-  ")
		s.expect("before", "PROBLEM service/known")
		s.hosts["b"].state = api.StateFailed
		s.hosts["c"].state = api.StateFailed
		s.expect("once it is alone", "PROBLEM agent/a")
		s.setInstances("own", "-  ")
		s.wantText(s.expect("when its instance dies", "PROBLEM service/own"), "as far as a can see")
		s.setInstances("own", "+  ")
		s.setInstances("known", "+  ")
		s.expect("when both are back", "RESOLVED service/own, RESOLVED service/known")
	})
}

func TestEachHostTellsAnOutageOfRedisAndOneTellsTheLoss(t *testing.T) {
	withSite(t, func(s *site) {
		s.runJob("backup", 1)
		s.expect("before the outage", "PROBLEM job/backup")
		s.redisDown = true
		s.expect("during the outage", "PROBLEM redis/a | PROBLEM redis/b | PROBLEM redis/c")
		s.hosts["a"].agentDown = true
		s.expect("without an agent", "PROBLEM agent/a")
		s.hosts["a"].agentDown = false
		s.redisDown = false
		s.log = jobapi.AlertLog{}
		clear(s.jobs)
		s.expect("after an empty restart", "RESOLVED agent/a, RESOLVED redis/a, NOTICE redis_data | RESOLVED redis/b | RESOLVED redis/c")
	})
}

// asVersion1 returns log without the fields that version 2 has added.
func asVersion1(log jobapi.AlertLog) jobapi.AlertLog {
	old := jobapi.AlertLog{ID: log.ID, Written: log.Written, LossTold: log.LossTold}
	for _, a := range log.Open {
		old.Open = append(old.Open, jobapi.ToldAlert{Key: a.Key, Kind: a.Kind, Subject: a.Subject, Text: a.Text, Since: a.Since, Told: a.Told, By: a.By})
	}
	return old
}

func TestLogOfVersion1RepeatsNothing(t *testing.T) {
	withSite(t, func(s *site) {
		s.setInstances("web", "++-")
		s.expect("at first", "PROBLEM service/web")
		s.log = asVersion1(s.log)
		s.expect("with a log of version 1", "")
		s.setInstances("web", "---")
		s.expect("when it gets worse", "PROBLEM service/web")
		s.log = asVersion1(s.log)
		s.expect("with a log of version 1, after it got worse", "")
		s.setInstances("web", "+++")
		s.expect("at its end", "RESOLVED service/web")
	})
}
