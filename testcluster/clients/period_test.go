//go:build linux

package clients_test

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// editProgram applies h.pageEdits to a guide's program, and changes a scheduler's period to testPeriod.
func (h *host) editProgram(program string) string {
	shortPeriod := []string{"PERIOD = 60", "PERIOD = 2", "period = time.Minute", "period = 2 * time.Second"}
	return strings.NewReplacer(append(shortPeriod, h.pageEdits...)...).Replace(program)
}

const testPeriod = 2 * time.Second

var guideLanguages = []string{"python", "node", "go"}

func usesLock(name string) func(program string) bool {
	return func(program string) bool { return strings.Contains(program, `"`+name+`"`) }
}

// periodicCommand returns the command line for a recipe of "Run a job once per period", which is
// "digest" or "scheduler".
func (h *host) periodicCommand(name string) []string {
	switch h.language {
	case "go":
		return []string{h.buildGoPage(), name}
	case "node":
		program := strings.Replace(nodePagePrograms()[name+".mjs"], "@peerhq/client", must(filepath.Abs("../../agent/api/node/index.js")), 1)
		return []string{"node", h.write(name+".mjs", h.editProgram(program))}
	}
	programs := h.programsOf("cmd/peer/manual/python.md", "python")
	program := programs[slices.IndexFunc(programs, usesLock(name))]
	return []string{"env", "PYTHONPATH=../../agent/api/python", "python3", "-uB", h.write(name+".py", h.editProgram(program))}
}

// Three workers start a second apart, and Redis is down when the first one starts.
func TestPeriodicRecipeRunsOnceAcrossARedisRestart(t *testing.T) {
	slow.Full(t)
	inEach(t, guideLanguages, func(h *host) {
		command := h.periodicCommand("digest")
		h.redis.Cut()
		var workers []*process
		for range 3 {
			workers = append(workers, h.start(h.env, command...))
			time.Sleep(time.Second)
			h.redis.Heal()
		}
		runs := 0
		for _, p := range workers {
			p.exits()
			runs += strings.Count(string(must(io.ReadAll(p.lines))), "sending")
		}
		if runs != 1 {
			h.Errorf("the job ran %d times, want once", runs)
		}
	})
}

func TestPeriodicRecipeLogsARedisOutageAndContinues(t *testing.T) {
	slow.Full(t)
	inEach(t, guideLanguages, func(h *host) {
		command := h.periodicCommand("digest")
		h.redis.Cut()
		worker := h.start(h.env, command...)
		worker.exits()
		worker.expect("")
		if log := string(must(os.ReadFile(worker.stderr))); !strings.Contains(log, "may not have been sent") {
			h.Errorf("the worker logged %q, want the missed run", log)
		}
	})
}

// The job needs a second lock, which is taken. That timeout must not pass for another worker's run.
func TestPeriodicRecipeLogsALockTimeoutInsideTheJob(t *testing.T) {
	slow.Full(t)
	inEach(t, guideLanguages, func(h *host) {
		must(h.client.Acquire(h.Context(), "mailer", api.LockOptions{TTL: time.Hour}))
		h.pageEdits = []string{
			`print("sending the digest")`, `agent.lock("mailer", wait=0).acquire()`,
			`console.log("sending");`, `return agent.acquire("mailer", { wait: 0 });`,
			`fmt.Println("sending the digest")`, `fmt.Print(); if _, err := agent.Acquire(context.Background(), "mailer", api.LockOptions{Wait: 1}); err != nil { return err }`,
		}
		command := h.periodicCommand("digest")
		// The second worker finds the period's lock taken, which is not an error.
		for i, wantLog := range []bool{true, false} {
			worker := h.start(h.env, command...)
			worker.exits()
			log := string(must(os.ReadFile(worker.stderr)))
			if strings.Contains(log, "may not have been sent") != wantLog {
				h.Errorf("worker %d logged %q, want a failed run only from worker 0", i, log)
			}
		}
	})
}

// schedulers runs copies of a guide's scheduler, which all print to one file.
type schedulers struct {
	*host
	command []string
}

// withSchedulers runs a scenario for each guide, and checks that no period ran twice or out of order.
func withSchedulers(t *testing.T, scenario func(schedulers)) {
	slow.Full(t)
	inEach(t, guideLanguages, func(h *host) {
		redirect := []string{"sh", "-c", `exec "$@" >>"$0"`, h.write("runs", "")}
		s := schedulers{h, append(redirect, h.periodicCommand("scheduler")...)}
		scenario(s)
		runs := s.runs()
		for i := 1; i < len(runs); i++ {
			if runs[i] <= runs[i-1] {
				h.Fatalf("runs = %q, want each for a later period than the one before", runs)
			}
		}
	})
}

func (s schedulers) startWorker() *process { return s.start(s.env, s.command...) }

// runs returns one line for each run, which ends with the time at which the run was due.
func (s schedulers) runs() []string {
	lines := strings.Split(string(must(os.ReadFile(s.path("runs")))), "\n")
	return lines[:len(lines)-1]
}

func (s schedulers) awaitRun() {
	s.Helper()
	before := len(s.runs())
	s.await("the job runs", func() bool { return len(s.runs()) > before })
}

// Each leader is killed before a period has passed, so an interval timer would never fire.
func TestSchedulerRecipeRunsWhileLeadersAreRecycled(t *testing.T) {
	withSchedulers(t, func(s schedulers) {
		leader := s.startWorker()
		s.awaitRun()
		s.await("recycled leaders have run the job four times", func() bool {
			termEnded := time.After(testPeriod / 3)
			successor := s.startWorker()
			s.awaitWaiters("scheduler", 1)
			<-termEnded
			leader.end(syscall.SIGKILL)
			s.awaitWaiters("scheduler", 0)
			leader = successor
			return len(s.runs()) > 4
		})
		// On a busy machine, a successor can take a whole period to start, which would hide an interval timer.
		evenSecond := regexp.MustCompile(` \d{9}[02468](000)?$`)
		for _, run := range s.runs() {
			if !evenSecond.MatchString(run) {
				s.Errorf("the job printed %q, want a multiple of the period", run)
			}
		}
	})
}

// A leader is frozen until its successor has run the job. It must not run its overdue job afterwards.
func TestSchedulerRecipeStopsWhenItsLockIsLost(t *testing.T) {
	withSchedulers(t, func(s schedulers) {
		leader := s.startWorker()
		s.awaitRun()
		s.startWorker()
		s.awaitWaiters("scheduler", 1)
		s.awaitRun()
		leader.suspend()
		s.awaitRun()
		leader.signal(syscall.SIGCONT)
		s.awaitWaiters("scheduler", 1)
		s.awaitRun()
	})
}

func TestSchedulerRecipeResumesAfterARedisOutage(t *testing.T) {
	withSchedulers(t, func(s schedulers) {
		leader := s.startWorker()
		s.awaitRun()
		s.redis.Cut()
		s.await("the leader logs its loss", func() bool { return strings.Contains(string(must(os.ReadFile(leader.stderr))), "lost") })
		s.redis.Heal()
		s.awaitRun()
	})
}
