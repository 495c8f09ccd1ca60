//go:build unix

package runner

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/internal/recorder"
	"github.com/peerhq/peer/lockclient"
)

// recordRun records in the run history that COMMAND starts under held. It returns nil if
// the history is disabled.
func (a *Attempt) recordRun(held locker.Hold) *recorder.Run {
	if a.spec.NoHistory {
		return nil
	}
	return a.locks.RecordRun(held, a.runKind(), a.spec.overdueAfter(time.Now()))
}

func (a *Attempt) runKind() lockclient.RunKind {
	switch {
	case a.spec.Slots > 0 || a.spec.Shared:
		return lockclient.KindSlots
	case a.role == roleShard:
		return lockclient.KindShard
	case a.role == roleLeader:
		return lockclient.KindLeader
	case a.spec.MinHold > 0:
		return lockclient.KindPeriodic
	}
	return lockclient.KindJob
}

// recordFailedStart records a run whose COMMAND could not be started, unless ctx has ended.
func (a *Attempt) recordFailedStart(ctx context.Context, held locker.Hold, err error) {
	if ctx.Err() != nil {
		return
	}
	code, _ := exit.CodeOf(err)
	report := api.RunReport{Outcome: api.RunExited, ExitCode: code, Reason: "COMMAND could not be started"}
	if code == exit.LockLost {
		report = api.RunReport{Outcome: api.RunLost, Reason: "the lock was lost before COMMAND started"}
	}
	run := a.recordRun(held)
	run.End(report)
	run.Submit()
}

// stoppedReport returns the final report of a run that was stopped as planned, for this cause.
func stoppedReport(cause error, ctl Control) api.RunReport {
	report := new(stopErrorOf(cause)).Report()
	if ctl.got(syscall.SIGINT) {
		report.Reason = recorder.ReasonInterrupted
	}
	return report
}

// exitedReport returns the final report of a run whose COMMAND exited or died of a signal. forwarded
// is the request to stop that COMMAND got from this process, or 0.
func exitedReport(res guard.Result, forwarded syscall.Signal, ctl Control) api.RunReport {
	report := api.RunReport{Outcome: api.RunExited, ExitCode: res.Code}
	switch {
	case forwarded != 0:
		report.Reason = recorder.SignalReason(unix.SignalName(forwarded), true)
	case ctl.got(syscall.SIGTERM):
		report.Reason = recorder.SignalReason("SIGTERM", false)
	case res.Signal != 0:
		report.Reason = fmt.Sprint("COMMAND got ", unix.SignalName(res.Signal))
	}
	return report
}
