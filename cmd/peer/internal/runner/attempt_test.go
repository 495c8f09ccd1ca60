//go:build unix

package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/app/jobs/schedule"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// A stage fakes the lock, the guard and COMMAND for one Attempt, and records the calls made to
// them.
type stage struct {
	locker.Locker // the methods that Run does not call
	locker.JobStore
	attempt    *Attempt
	history    *recorder.Recorder
	signals    chan os.Signal
	lost, done chan struct{}
	exited     chan struct{} // if nil, the main process ends together with the others
	killed     chan struct{} // may be nil
	config     guard.Config

	mu      sync.Mutex
	steps   []string
	lease   lockclient.Lease
	lockErr error
	result  guard.Result
	report  api.RunReport

	reportAtRelease api.RunReport
}

func newStage(role api.Role) *stage {
	s := &stage{history: recorder.New(), signals: make(chan os.Signal, 1), lost: make(chan struct{}), done: make(chan struct{})}
	s.lease = lockclient.Lease{Sent: time.Now(), TTL: 15 * time.Second}
	s.attempt = NewAttempt(&Spec{
		Name: "demo", TTL: s.lease.TTL, Role: role, Args: []string{"work"}, Grace: 5 * time.Second,
		Out: &output.Printer{Name: "lock", Stderr: io.Discard},
	}, s, AttemptOptions{guards: stageGuard{s}})
	return s
}

func (s *stage) note(step ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.steps = append(s.steps, strings.TrimSpace(fmt.Sprintln(step...)))
}

// change changes the stage's state, and lets the Attempt react.
func (s *stage) change(f func()) {
	s.mu.Lock()
	f()
	s.mu.Unlock()
	synctest.Wait()
}

func (s *stage) commandEnds(r guard.Result) {
	s.change(func() {
		s.result = r
		close(s.done)
	})
}

func (s *stage) Release(locker.Hold) error {
	s.note("release")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reportAtRelease = s.report
	return nil
}

func (s *stage) Jobs() locker.JobStore { return s }

func (s *stage) RecordRun(_ locker.Hold, kind ledger.RunKind, _ schedule.Expectation, _ api.Role) *recorder.Run {
	return s.history.Begin(kind, func(_ context.Context, r api.RunReport) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if r.Outcome != "" {
			s.report = r
		}
		return nil
	})
}

type stageHold struct {
	locker.Hold
	s *stage
}

func (stageHold) Name() string            { return "demo" }
func (stageHold) Fence() uint64           { return 7 }
func (stageHold) TopUp(context.Context)   {}
func (stageHold) RenewErr() error         { return nil }
func (h stageHold) Lost() <-chan struct{} { return h.s.lost }

func (h stageHold) Err() error {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	return h.s.lockErr
}

func (h stageHold) Deadlines(grace time.Duration) lockclient.Deadlines {
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	return h.s.lease.Deadlines(time.Now(), grace)
}

type stageGuard struct{ s *stage }

func (g stageGuard) Start(cfg guard.Config) (guarded, error) {
	g.s.config = cfg
	if cfg.Path == "missing" {
		return nil, &guard.StartError{Code: exit.NotFound, Err: os.ErrNotExist}
	}
	return g, nil
}

func (stageGuard) Prepare(guard.Config)             {}
func (stageGuard) Close()                           {}
func (stageGuard) Suspended() <-chan syscall.Signal { return nil }
func (g stageGuard) Extend(lockclient.Deadlines)    { g.s.note("extend") }
func (g stageGuard) Signal(s syscall.Signal)        { g.s.note("signal", int(s)) }
func (g stageGuard) Stop(kill time.Time)            { g.s.note("stop within", time.Until(kill)) }
func (g stageGuard) Kill()                          { g.s.note("kill") }
func (g stageGuard) Killed() <-chan struct{}        { return g.s.killed }
func (stageGuard) Survivors() string                { return `"stat" (pid 42)` }
func (g stageGuard) Exited() <-chan struct{}        { return cmp.Or(g.s.exited, g.s.done) }
func (g stageGuard) Done() <-chan struct{}          { return g.s.done }
func (g stageGuard) Result() (guard.Result, error)  { return g.s.result, nil }
func (g stageGuard) Dismiss()                       { g.s.note("dismiss") }

func (g stageGuard) StopAsPlanned(p guard.PlannedStop) {
	if p.MainSignal != 0 {
		g.s.note("signal", int(p.MainSignal), "to the main process")
	}
	g.s.note("planned stop within", p.Timeout)
}

// For each way that a run can end, TestAttemptReportsExitStatusAndHistoryForEachOutcome checks the sequence of calls to the guard and the lock,
// the exit status and the history entry.
func TestAttemptReportsExitStatusAndHistoryForEachOutcome(t *testing.T) {
	planned := guard.Result{Planned: true}
	for name, tt := range map[string]struct {
		role   api.Role
		signal string // --stop-signal
		play   func(s *stage, stop context.CancelCauseFunc)
		steps  string
		code   int
		report string
	}{
		"COMMAND fails": {
			play:  func(s *stage, _ context.CancelCauseFunc) { s.commandEnds(guard.Result{Code: 3}) },
			steps: "release, dismiss", code: 3, report: "job exited 3",
		},
		"background processes do not finish": {
			play:  func(s *stage, _ context.CancelCauseFunc) { s.commandEnds(guard.Result{Unfinished: "xz"}) },
			steps: "release, dismiss", code: exit.Overran, report: "job exited 124 its background processes did not finish",
		},
		"COMMAND fails, and its background processes do not finish": {
			play:  func(s *stage, _ context.CancelCauseFunc) { s.commandEnds(guard.Result{Code: 3, Unfinished: "xz"}) },
			steps: "release, dismiss", code: 3, report: "job exited 3 its background processes did not finish",
		},
		"a signal ends the wait for background processes": {
			play: func(s *stage, _ context.CancelCauseFunc) {
				s.change(func() { s.signals <- syscall.SIGINT })
				s.commandEnds(guard.Result{Unfinished: "xz"})
			},
			steps: "signal 2, release, dismiss", code: 130, report: "job exited 130 peer got SIGINT, and passed it on interrupt",
		},
		"a leader fails its check while SIGTERM stops it": {
			role: api.RoleLeader,
			play: func(s *stage, stop context.CancelCauseFunc) {
				s.change(func() { s.signals <- syscall.SIGTERM })
				s.change(func() { stop(&elector.StopError{Hung: true}) })
				s.commandEnds(planned)
			},
			steps: "planned stop within 0s, planned stop within 1m0s, release, dismiss", code: exit.Failed,
			report: "leader yielded 0 its check has not passed for the time of --failover-after hung",
		},
		"a signal that is passed on": {
			play: func(s *stage, _ context.CancelCauseFunc) {
				s.change(func() { s.signals <- syscall.SIGINT })
				s.commandEnds(guard.Result{})
			},
			steps: "signal 2, release, dismiss", report: "job exited 0 peer got SIGINT, and passed it on interrupt",
		},
		"a shard keeps its lock": {
			role:  api.RoleShard,
			play:  func(s *stage, _ context.CancelCauseFunc) { s.commandEnds(guard.Result{}) },
			steps: "dismiss", report: "shard exited 0",
		},
		"a renewal reaches the guard": {
			play: func(s *stage, _ context.CancelCauseFunc) {
				s.change(func() { s.lease.Sent = s.lease.Sent.Add(time.Second) })
				time.Sleep(time.Second)
				s.commandEnds(guard.Result{})
			},
			steps: "extend, release, dismiss", report: "job exited 0",
		},
		"the lock is lost": {
			play: func(s *stage, _ context.CancelCauseFunc) {
				s.change(func() {
					s.lease.Lost = time.Now()
					s.lockErr = &lockclient.LostError{Reason: lockclient.ErrForced}
					close(s.lost)
				})
				time.Sleep(350 * time.Millisecond)
				s.commandEnds(guard.Result{Stopped: true})
			},
			steps: "stop within 250ms, kill, release, dismiss", code: exit.LockLost, report: "job lost 0 released by force",
		},
		"the deadline passes": {
			play:  func(s *stage, _ context.CancelCauseFunc) { s.commandEnds(guard.Result{Stopped: true}) },
			steps: "release, dismiss", code: exit.LockLost, report: `job lost 0 lock "demo" could not be renewed in time`,
		},
		"a yield": {
			role: api.RoleLeader,
			play: func(s *stage, stop context.CancelCauseFunc) {
				s.change(func() { stop(&elector.StopError{Reason: "a handover"}) })
				s.commandEnds(planned)
			},
			steps: "planned stop within 1m0s, release, dismiss", code: exit.Failed, report: "leader yielded 0 a handover",
		},
		"a cleanup fails in a yield": {
			role: api.RoleLeader,
			play: func(s *stage, stop context.CancelCauseFunc) {
				s.change(func() { stop(&elector.StopError{Reason: "a handover"}) })
				s.commandEnds(guard.Result{Planned: true, Code: 32})
			},
			steps: "planned stop within 1m0s, release, dismiss", code: exit.Failed,
			report: "leader yielded 0 a handover; while stopping, COMMAND exited with status 32",
		},
		"a shell reports the signal of a yield": {
			role: api.RoleLeader,
			play: func(s *stage, stop context.CancelCauseFunc) {
				s.change(func() { stop(&elector.StopError{Reason: "a handover"}) })
				s.commandEnds(guard.Result{Planned: true, Code: 143})
			},
			steps: "planned stop within 1m0s, release, dismiss", code: exit.Failed, report: "leader yielded 0 a handover",
		},
		"a restart keeps the lock": {
			role: api.RoleLeader,
			play: func(s *stage, stop context.CancelCauseFunc) {
				s.change(func() { stop(&elector.StopError{Reason: "it is restarted", Restart: true}) })
				s.commandEnds(planned)
			},
			steps: "planned stop within 1m0s, dismiss", code: exit.Failed, report: "leader yielded 0 it is restarted",
		},
		"a yield sends the stop signal": {
			role: api.RoleShard, signal: "QUIT",
			play: func(s *stage, stop context.CancelCauseFunc) {
				s.change(func() { stop(&elector.StopError{Reason: "a drain"}) })
				s.commandEnds(planned)
			},
			steps: "signal 3 to the main process, planned stop within 1m0s, release, dismiss", code: exit.Failed, report: "shard yielded 0 a drain",
		},
		"an exit after the stop signal is not Ctrl-C": {
			role: api.RoleLeader, signal: "INT",
			play: func(s *stage, _ context.CancelCauseFunc) {
				s.change(func() { s.signals <- syscall.SIGTERM })
				s.commandEnds(guard.Result{Code: 130, Planned: true, MainSignal: syscall.SIGINT, Foreground: true})
			},
			steps: "signal 2 to the main process, planned stop within 0s, release, dismiss",
			code:  143, report: "leader exited 143 peer got SIGTERM, and passed it on signal",
		},
		"a hang gets only TERM and the grace": {
			role: api.RoleLeader, signal: "QUIT",
			play: func(s *stage, stop context.CancelCauseFunc) {
				s.change(func() { stop(&elector.StopError{Reason: "the body of a private page", Hung: true}) })
				s.commandEnds(planned)
			},
			steps: "planned stop within 5s, release, dismiss", code: exit.Failed, report: "leader yielded 0 its check has not passed for the time of --failover-after hung",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage(tt.role)
				s.attempt.spec.StopSignal = tt.signal
				ctx, stop := context.WithCancelCause(t.Context())
				defer stop(nil)
				ended := make(chan error, 1)
				go func() { ended <- s.attempt.Run(ctx, stageHold{s: s}, Control{Signals: s.signals}) }()
				synctest.Wait()
				tt.play(s, stop)
				s.check(t, <-ended, tt.steps, tt.code, tt.report)
				if waits := s.config.BackgroundWait == time.Minute; waits != (tt.role == "") {
					t.Errorf("Config.BackgroundWait = %v, want a minute only for a job", s.config.BackgroundWait)
				}
				if stopsDaemons := s.config.All; stopsDaemons != (tt.role != "") {
					t.Errorf("Config.All (stop daemons) = %v, want it false only for a job", stopsDaemons)
				}
			})
		})
	}
}

func (s *stage) check(t *testing.T, err error, steps string, code int, report string) {
	t.Helper()
	s.history.Close(time.Second)
	if got := strings.Join(s.steps, ", "); got != steps {
		t.Errorf("calls to the guard and the lock = %q, want %q", got, steps)
	}
	got := exit.OK
	if err != nil {
		got, _ = exit.CodeOf(err)
	}
	if got != code {
		t.Errorf("the attempt's exit status = %d (error: %v), want %d", got, err, code)
	}
	r := s.report
	if got := strings.TrimSpace(fmt.Sprintln(r.Kind, r.Outcome, r.ExitCode, r.Reason, r.StopCause)); got != report {
		t.Errorf("the history has %q, want %q", got, report)
	}
}

// An agent that found the lock free before the run's end was written would send a false alert.
func TestEndOfAWatchedJobIsWrittenBeforeTheRelease(t *testing.T) {
	for name, tt := range map[string]struct {
		role   api.Role
		expect string
		want   api.RunOutcome
	}{
		"peer job":           {api.RoleJob, "never", api.RunExited},
		"peer lock --expect": {api.RoleWork, "1h", api.RunExited},
		"an unwatched lock":  {api.RoleWork, "never", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newStage(tt.role)
			var err error
			if s.attempt.spec.Expect, err = schedule.Parse(tt.expect); err != nil {
				t.Fatal(err)
			}
			close(s.done)
			err = s.attempt.Run(t.Context(), stageHold{s: s}, Control{})
			s.check(t, err, "release, dismiss", exit.OK, "job exited 0")
			if got := s.reportAtRelease.Outcome; got != tt.want {
				t.Errorf("%s: at the release, the history has the outcome %q, want %q", name, got, tt.want)
			}
		})
	}
}

func TestFailedStartFreesTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(api.RoleWork)
		s.attempt.spec.Path = "missing"
		err := s.attempt.Run(t.Context(), stageHold{s: s}, Control{})
		s.check(t, err, "release", exit.NotFound, "job exited 127 COMMAND could not be started")
		if !errors.Is(err, os.ErrNotExist) {
			t.Errorf("error = %v, want it to wrap os.ErrNotExist", err)
		}
	})
}

// If the lock is renewed while COMMAND is starting, the guard gets the new deadline promptly.
func TestRenewalDuringTheStartReachesTheGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(api.RoleWork)
		renew := func() { s.lease.Sent = s.lease.Sent.Add(time.Second) }
		time.AfterFunc(150*time.Millisecond, func() { close(s.done) })
		err := s.attempt.Run(t.Context(), stageHold{s: s}, Control{OnStarted: renew})
		s.check(t, err, "extend, release, dismiss", exit.OK, "job exited 0")
	})
}

func TestProcessThatOutlivesSIGKILLIsNamedAndKeepsTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(api.RoleWork)
		s.killed = make(chan struct{})
		notes := make(lineChannel, 10)
		s.attempt.spec.Out.Stderr = notes
		ended := make(chan error, 1)
		go func() { ended <- s.attempt.Run(t.Context(), stageHold{s: s}, Control{}) }()
		close(s.killed)
		began := time.Now()
		if note := <-notes; !strings.Contains(note, `"stat" (pid 42)`) || time.Since(began) != 5*time.Second {
			t.Errorf("after %v, the note is %q; want the process named after 5s", time.Since(began), note)
		}
		time.Sleep(time.Minute)
		s.change(func() {
			if len(notes) > 0 || len(s.steps) > 0 {
				t.Errorf("a minute later, there are %d more notes and the steps %q, want none", len(notes), s.steps)
			}
		})
		s.commandEnds(guard.Result{})
		s.check(t, <-ended, "release, dismiss", exit.OK, "job exited 0")
	})
}
