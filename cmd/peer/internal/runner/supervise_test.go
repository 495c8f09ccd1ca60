//go:build unix

package runner

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

func TestTimeLimitBeginsAPlannedStop(t *testing.T) {
	const limit = 10 * time.Second
	const overran = "job exited 124 it ran longer than --at-most 10s"
	terminate := func(s *stage) { s.signals <- syscall.SIGTERM }
	for name, tt := range map[string]struct {
		stopTimeout time.Duration
		justBefore  func(*stage)
		result      guard.Result
		steps       string
		code        int
		report      string
	}{
		"COMMAND then exits with 0": {
			result: guard.Result{Planned: true},
			steps:  "planned stop within 1m0s, ", code: exit.Overran, report: overran,
		},
		"with --stop-timeout": {
			stopTimeout: time.Hour, result: guard.Result{Planned: true, Code: 137},
			steps: "planned stop within 1h0m0s, ", code: exit.Overran, report: overran,
		},
		"the lock is lost during the stop": {
			result: guard.Result{Planned: true, Stopped: true},
			steps:  "planned stop within 1m0s, ", code: exit.LockLost, report: `job lost 0 lock "demo" could not be renewed in time`,
		},
		"only a background process outlasts the limit": {
			justBefore: func(s *stage) { close(s.exited) }, result: guard.Result{Planned: true, Unfinished: "xz"},
			steps: "planned stop within 1m0s, ", code: exit.Overran, report: overran,
		},
		"COMMAND ends before the guard can stop it": {
			steps: "planned stop within 1m0s, ", report: "job exited 0",
		},
		"COMMAND has ignored a forwarded SIGTERM": {
			justBefore: terminate, result: guard.Result{Planned: true},
			steps: "signal 15, planned stop within 1m0s, ", code: exit.Overran, report: overran,
		},
		"SIGTERM has already begun a planned stop": {
			stopTimeout: time.Hour, justBefore: terminate, result: guard.Result{Planned: true},
			steps: "planned stop within 1h0m0s, ", report: "job exited 0 peer got SIGTERM, and passed it on signal",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage("")
				s.exited = make(chan struct{})
				s.attempt.spec.MaxRun = limit
				s.attempt.spec.StopTimeout = tt.stopTimeout
				ended := make(chan error, 1)
				go func() { ended <- s.attempt.Run(t.Context(), stageHold{s: s}, Control{Signals: s.signals}) }()
				time.Sleep(limit - time.Millisecond)
				if tt.justBefore != nil {
					tt.justBefore(s)
				}
				time.Sleep(2 * time.Millisecond)
				s.commandEnds(tt.result)
				s.check(t, <-ended, tt.steps+"release, dismiss", tt.code, tt.report)
			})
		})
	}
}
