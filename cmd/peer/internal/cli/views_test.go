package cli

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// TestEveryViewReportsTheActualState sets up each situation and checks that every view on host p0 reports
// it correctly. The election db has a service, while cron has none. Initially p0 leads
// both, and p1 waits.
func TestEveryViewReportsTheActualState(t *testing.T) {
	for name, tt := range map[string]struct {
		bringAbout func(*site)
		want       truth
	}{
		"healthy": {func(*site) {}, truth{db: "p0", cron: "p0"}},
		"Redis is down": {
			func(s *site) { s.Redis.Kill() },
			truth{cause: "locks do not work", db: down, cron: down},
		},
		"Redis hangs": {
			func(s *site) { s.Redis.Pause() },
			truth{cause: "locks do not work", db: down, cron: down},
		},
		"a candidate alone lacks Redis": {
			func(s *site) {
				s.stop["db on p0"]()
				s.campaign(s.nodes[0], "db", "redis://127.0.0.1:1")
			},
			truth{db: "p1", cron: "p0", unready: "db"},
		},
		"a leader is stopped": {
			func(s *site) { s.stop["cron on p0"]() },
			truth{db: "p0", cron: "p1", unready: "cron"},
		},
		"all candidates are stopped": {
			func(s *site) {
				s.stop["cron on p1"]()
				s.stop["cron on p0"]()
			},
			truth{db: "p0", cron: down, unready: "cron"},
		},
		"the workers crash": {
			func(s *site) { close(s.crash) },
			truth{cause: "no leader that works", db: down, cron: down, unready: "cron db"},
		},
		"the workers are never ready": {
			func(s *site) { s.closePorts() },
			truth{cause: "no leader that works", db: down, cron: "p0", unready: "db"},
		},
		"an agent crashes again and again": {
			func(s *site) {
				for range 30 {
					s.nodes[2].Kill()
					s.nodes[2].Restart(func(*testcluster.Spec) {})
					s.Sleep(300 * time.Millisecond)
				}
				s.Never(time.Minute, "UDP is blamed", func() error {
					if v := s.Status(s.nodes[0]).Verdict; strings.Contains(v.Text, "UDP") {
						return errors.New(v.Text)
					}
					return nil
				})
			},
			truth{db: "p0", cron: "p0"},
		},
		"a drain": {
			func(s *site) { s.must(s.nodes[0].Client().Drain(s.Context(), "", "")) },
			truth{db: "p1", cron: "p1", drained: true},
		},
		"the host has flapped": {
			func(s *site) {
				for range 2 {
					s.Cut(s.nodes[:1], s.nodes[1:])
					s.Sleep(2500 * time.Millisecond)
					s.Heal()
					s.Sleep(8 * time.Second)
				}
			},
			truth{db: "p1", cron: "p0"},
		},
		"Redis slows down while top is open": {
			func(s *site) {
				s.Redis.Slow(100 * time.Millisecond)
				for range 40 {
					s.Status(s.nodes[0])
					_, err := s.nodes[0].Client().Locks(s.Context())
					s.must(err)
					s.Sleep(500 * time.Millisecond)
				}
				status := textOf(func(t *output.Table) { drawStatus(t, s.Status(s.nodes[0]), false) })
				s.says("status", status, `^locks.*, 10\d(\.\d+)? ?ms`, true)
				s.says("page", s.get("/page.json"), `"up, 10\d\b`, true)
				s.says("metrics", s.get("/metrics"), `^peer_\w+latency_seconds 0\.1`, true)
				s.Redis.Slow(-100 * time.Millisecond)
			},
			truth{db: "p0", cron: "p0"},
		},
		"a finished job keeps its lock": {
			func(s *site) {
				lock, err := s.connect(s.nodes[0], "redis://"+s.Redis.Addr()).Acquire(s.Context(), "nightly")
				s.must(err)
				s.must(lock.AtLeast(time.Hour))
				s.Sleep(70 * time.Second)
				s.compare(truth{db: "p0", cron: "p0"})
				s.must(lock.Release(s.Context()))
			},
			truth{db: "p0", cron: "p0", finished: true},
		},
		"a job is overdue after a manual run": {
			func(s *site) {
				s.startJob("CRON_TZ=UTC * * * * *")(0)
				s.startJob("")(0)
				s.Sleep(6 * time.Minute)
			},
			truth{db: "p0", cron: "p0", overdue: true, job: `"failed","note":"overdue; exit 0.*was due [^"]*\(UTC\)`},
		},
		"an overdue job still runs": {
			func(s *site) { s.startJob("10s") },
			truth{db: "p0", cron: "p0", overdue: true, job: `"failed","note":"overdue; running on p0 for`},
		},
		"a job on demand has failed": {
			func(s *site) {
				s.startJob("never")(0)
				s.startJob("")(1)
			},
			truth{db: "p0", cron: "p0", job: `"left","note":"exit 1[^"]*not a watched job`},
		},
		"a job ends while Redis is away": {
			func(s *site) {
				locks := s.connect(s.nodes[0], "redis://"+s.Redis.Addr())
				lock, err := locks.Acquire(s.Context(), "nightly")
				s.must(err)
				run := s.history.Begin(ledger.KindPeriodic, recorder.ToRedis(locks, "nightly", "", lock.Fence()))
				s.Sleep(time.Second)
				s.Redis.Cut()
				run.End(api.RunReport{Outcome: api.RunExited})
				_ = lock.Release(s.Context())
				run.Submit()
				s.Sleep(2 * time.Second)
				s.Redis.Heal()
			},
			truth{db: "p0", cron: "p0"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			slow.Simulation(t)
			testcluster.Virtual(t, func(w *testcluster.World) {
				s := startSite(w)
				defer s.close()
				s.compare(truth{db: "p0", cron: "p0"}) // fills every cache
				tt.bringAbout(s)
				s.Sleep(70 * time.Second)
				s.compare(tt.want)
			})
		})
	}
}

// An election's expected state is either the name of its working leader or down.
const down = "down"

type truth struct {
	cause    string // why the cluster is not ok, or ""
	db, cron string
	unready  string // the elections whose health probe fails on p0
	drained  bool
	finished bool   // the job nightly has ended, and its lock is kept
	overdue  bool   // the job export is overdue
	job      string // a pattern for the state and the note of export on the page
}

// startJob starts a run of the job export, with this value of --expect unless it is empty.
func (s *site) startJob(expect string) (end func(exitCode int)) {
	locks := s.connect(s.nodes[0], "redis://"+s.Redis.Addr())
	lock, err := locks.Acquire(s.Context(), "export")
	s.must(err)
	write := recorder.ToRedis(locks, "export", "", lock.Fence())
	if expect != "" {
		when, err := schedule.Parse(expect)
		s.must(err)
		write = write.Expecting(when.Expectation(time.Now(), 0, 0))
	}
	s.must(write(s.Context(), api.RunReport{}))
	return func(exitCode int) {
		s.must(write(s.Context(), api.RunReport{Outcome: api.RunExited, ExitCode: exitCode}))
		s.must(lock.Release(s.Context()))
		s.Sleep(time.Second)
	}
}

func textOf(draw func(*output.Table)) string {
	var table output.Table
	var text strings.Builder
	draw(&table)
	for _, line := range table.Lines() {
		text.WriteString(line.Text + "\n")
	}
	return text.String()
}

// says checks that view matches pattern if isTrue is set, and that it does not match otherwise.
func (s *site) says(name, view, pattern string, isTrue bool) {
	s.Helper()
	if regexp.MustCompile("(?m)"+pattern).MatchString(view) != isTrue {
		s.Errorf("view %s: pattern %q gave the wrong result, want matched = %v; the view:\n%.3000s", name, pattern, isTrue, view)
	}
}

func (s *site) get(path string) string {
	body, err := s.nodes[0].Client().Raw(s.Context(), http.MethodGet, path, nil, nil)
	s.must(err)
	return string(body)
}

func (s *site) compare(want truth) {
	client := s.nodes[0].Client()
	doc := s.Status(s.nodes[0])
	elections, err := client.Shards(s.Context())
	s.must(err)
	diagnosis, err := client.Doctor(s.Context(), "")
	s.must(err)
	doc.Warnings = slices.DeleteFunc(doc.Warnings, func(w api.Warning) bool { return w.Code == "gossip_unencrypted" })
	var screen topScreen
	screen.status = doc
	var (
		status  = textOf(func(t *output.Table) { drawStatus(t, doc, false) })
		shards  = textOf(func(t *output.Table) { drawElections(t, elections, false) }) // also a tab of top
		doctor  = textOf(func(t *output.Table) { drawDiagnosis(t, diagnosis) })
		top     = fmt.Sprintf("%.80s", screen.headline().Text)
		page    = s.get("/page.json")
		metrics = s.get("/metrics")
	)

	ok := want.cause == ""
	allWell := ok && want.db != down && want.cron != down && !want.overdue
	s.says("status", status, "^NOT OK.*"+want.cause, !ok)
	s.says("status", status, "^(NOT OK|warning)", !allWell)
	s.says("top", top, "^NOT OK.*"+want.cause, !ok)
	s.says("top", top, "^ok  ", allWell)
	s.says("doctor", doctor, "^NOT OK", !ok)
	s.says("doctor", doctor, "no problems", allWell)
	s.says("metrics", metrics, "^peer_status_ok 1", ok)
	s.says("page", page, "The cluster is healthy", ok)
	for name, view := range map[string]string{"status": status, "doctor": doctor, "page": page} {
		s.says(name, view, ", but [a-z0-9 ]+ needs? attention", ok && !allWell)
	}
	s.says("status", status, "export is overdue.*was due.*\n.*--forget export` clears the old deadline", want.overdue)
	for name, view := range map[string]string{"status": status, "doctor": doctor, "page": page} {
		s.says(name, view, `stop its process on p0 \(pid \d+`, want.overdue && strings.Contains(want.job, "running"))
	}
	s.says("doctor", doctor, "^runs +the job export is overdue", want.overdue)
	s.says("metrics", metrics, `^peer_run_problem.*name="export"`, want.overdue)
	s.says("page", page, `"name":"export","link":"[^"]*","state":`+want.job, want.job != "")
	s.says("page", page, `"name":"no run"`, want.overdue && !strings.Contains(want.job, "running"))
	s.says("page", page, "is drained", want.drained)
	s.says("page", page, `"process":"finished;`, want.finished)
	onPage := doc.Elections.Known // the page also lists those that have lost all their candidates
	for _, p := range doc.Expected.Problems {
		if p.Problem == api.RunNoCandidates {
			onPage++
		}
	}
	s.says("page", page, fmt.Sprintf(`"total":"%d elections?"`, onPage), true)
	if doc.Locks.Backend.Up {
		locks, err := client.Locks(s.Context())
		s.must(err)
		s.says("locks", textOf(func(t *output.Table) { drawLocks(t, locks, false) }), "^nightly +p0/finished ", want.finished)
		detail, err := client.Raw(s.Context(), http.MethodGet, "/page.json", url.Values{"lock": {"nightly"}}, nil)
		s.must(err)
		s.says("the lock's page", string(detail), "finished on p0", want.finished)
	} else {
		s.says("status", status, "^elections +2 known, 2 stalled", true)
		s.says("page", page, `"empty":false,"problem":"No service is running.*Redis is down`, true)
		aboveTheLog, _, _ := strings.Cut(page, `"events":`)
		shown := regexp.MustCompile(`"key":"[^"]*"`).ReplaceAllString(aboveTheLog, "")
		s.says("page", fmt.Sprint(strings.Count(shown, "redis "+s.Redis.Addr()+": "), " errors of Redis"), "^1 ", true)
	}

	leads := 0
	for name, state := range map[string]string{"db": want.db, "cron": want.cron} {
		works := state != down
		row := `"key":"` + name + `","name":"` + name + `","link":"[^"]*",`
		s.says("status", status, name+" has no ", state == down)
		s.says("doctor", doctor, name+" has no ", state == down)
		s.says("metrics", metrics, `^peer_run_problem.*name="`+name+`"`, state == down)
		s.says("page", page, row+`"state":"alive","note"`, works)
		s.says("health "+name, fmt.Sprint(checkCandidate(s.Context(), client, name)), "<nil>", !strings.Contains(want.unready, name))
		if works {
			s.says("the workers", s.leaderOf(name), "^"+state+"$", true)
			s.says("shards", shards, "^"+name+" .*"+state+"=1", true)
			s.says("page", page, row+`"state":"alive","note":"`+state+" leads", true)
		}
		if state == "p0" {
			leads++
		}
	}
	if ok {
		s.says("metrics", metrics, fmt.Sprint("^peer_shards_owned ", leads), true)
	}
}
