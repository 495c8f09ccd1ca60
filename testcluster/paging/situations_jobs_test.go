package paging

import (
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/jobs/jobapi"
)

const jobFailed = "warning PeerJobFailed cluster=east name=backup"

// retriedJobs has jobs that are running again whenever Prometheus looks.
var retriedJobs = []situation{
	{
		name:   "job times out in every run",
		then:   func(s *site) { runBackToBack(s, 18, api.RunReport{Outcome: api.RunExited, ExitCode: 124}) },
		alerts: []alert{fires(2*minute, jobFailed)},
		tiles:  tiles{jobsFailing: 1},
	},
	{
		name:   "job vanishes in every run",
		then:   func(s *site) { runBackToBack(s, 18, api.RunReport{}) },
		alerts: []alert{fires(2*minute, jobFailed)},
	},
	{
		name: "job fails three times and then succeeds",
		then: func(s *site) {
			runBackToBack(s, 3, api.RunReport{Outcome: api.RunExited, ExitCode: 1})
			runBackToBack(s, 15, api.RunReport{Outcome: api.RunExited})
		},
		alerts: []alert{firesAndResolves(2*minute, jobFailed)},
		tiles:  tiles{jobsFailing: 0},
	},
	{
		name: "job fails, and its retry hangs",
		then: func(s *site) {
			s.must(s.b.runJob("backup", 1, day))
			runSlowJob(s, watched, api.RunReport{})
		},
		alerts: []alert{firesAndResolves(minute, jobFailed), fires(6*minute, "warning PeerJobOverdue cluster=east name=backup")},
		tiles:  tiles{jobsFailing: 1},
	},
	{
		name: "file of peer cron has an error on two hosts",
		then: func(s *site) {
			broken := jobapi.Crontab{User: "root", Mistakes: 1, FirstMistake: "line 1: unknown unit"}
			for range int(watched/minute) - 1 {
				s.must(jobapi.For(s.a.Client()).DeclareCrontab(s.Context(), "jobs", broken))
				s.must(jobapi.For(s.b.Client()).DeclareCrontab(s.Context(), "jobs", broken))
				s.Sleep(minute)
			}
		},
		alerts: []alert{fires(16*minute, "warning PeerProblem cluster=east code=cron_error")},
	},
	{
		name:  "job succeeds in every run",
		then:  func(s *site) { runBackToBack(s, 18, api.RunReport{Outcome: api.RunExited}) },
		tiles: staysGreen,
	},
}

func runBackToBack(s *site, runs int, end api.RunReport) {
	for range runs {
		runSlowJob(s, minute, end)
	}
}

// runSlowJob runs a job that is overdue after five minutes. It reports its end only if that has an outcome.
func runSlowJob(s *site, takes time.Duration, end api.RunReport) {
	client := s.b.Client()
	lease, err := client.Acquire(s.Context(), "backup", api.LockOptions{TTL: takes + minute})
	s.must(err)
	record := func(r api.RunReport) {
		r.Lease = lease.Lease
		r.Kind = "periodic"
		r.ExpectMS = (5 * minute).Milliseconds()
		s.must(client.RecordRun(s.Context(), "backup", r))
	}
	record(api.RunReport{Outcome: api.RunRunning})
	s.Sleep(takes)
	if end.Outcome != "" {
		end.AgeMS = takes.Milliseconds()
		end.LastedMS = end.AgeMS
		record(end)
	}
	s.must(client.Release(s.Context(), lease))
}
