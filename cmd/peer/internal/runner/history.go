//go:build unix

package runner

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/sys/unix"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// newRedisRecorder returns a recorder that writes directly to Redis.
func newRedisRecorder(client *lockclient.Client) *recorder {
	return newRecorder(func(ctx context.Context, held Hold, r api.RunReport) error {
		err := client.RecordRun(ctx, lockinfo.RunReport(held.Name(), held.Fence(), r))
		if errors.Is(err, lockclient.ErrClosed) {
			return errNoHistory
		}
		return err
	})
}

// newAgentRecorder returns a recorder that reports to the agent that has granted the lock.
func newAgentRecorder(connector Connector) *recorder {
	return newRecorder(func(ctx context.Context, held Hold, r api.RunReport) error {
		client, err := connector.Client()
		if err != nil {
			return err
		}
		defer client.Close()
		r.Lease = held.(*agentHold).leaseID
		err = client.RecordRun(ctx, held.Name(), r)
		p, refused := errors.AsType[*api.Problem](err)
		transient := refused && (p.Status >= http.StatusInternalServerError || p.Kind() == api.KindNoLease)
		if refused && !transient { // for example, an agent of v0.3.0 keeps no history
			return errNoHistory
		}
		return err
	})
}

// recordRun records in the run history that COMMAND starts under held. It returns nil if
// the history is disabled.
func (j *Job) recordRun(held Hold) *recordedRun {
	if j.NoHistory || j.recorder == nil {
		return nil
	}
	return j.recorder.begin(held, string(j.runKind()))
}

func (j *Job) runKind() lockclient.RunKind {
	switch {
	case j.Slots > 0 || j.Shared:
		return lockclient.KindSlots
	case j.isShard:
		return lockclient.KindShard
	case j.inElection:
		return lockclient.KindLeader
	case j.MinHold > 0:
		return lockclient.KindPeriodic
	}
	return lockclient.KindJob
}

// recordFailedStart records a run whose COMMAND could not be started, unless ctx has ended.
func (j *Job) recordFailedStart(ctx context.Context, held Hold, err error) {
	if ctx.Err() != nil {
		return
	}
	code, _ := exit.CodeOf(err)
	report := api.RunReport{Outcome: api.RunExited, ExitCode: code, Reason: "COMMAND could not be started"}
	if code == exit.LockLost {
		report = api.RunReport{Outcome: api.RunLost, Reason: "the lock was lost before COMMAND started"}
	}
	run := j.recordRun(held)
	run.end(report)
	run.submit()
}

// lostReport returns the final report of a run whose lock was lost.
func lostReport(why error) api.RunReport {
	if lost, ok := errors.AsType[*lockclient.LostError](why); ok && lost.Reason != nil {
		why = lost.Reason // drop the lock's name and fence, which the record already has
	}
	return api.RunReport{Outcome: api.RunLost, Reason: why.Error()}
}

// yieldedReport returns the final report of a run that this process stopped on purpose, for example
// to hand the lock to another host. cause says why.
func yieldedReport(cause error) api.RunReport {
	report := api.RunReport{Outcome: api.RunYielded, Reason: stopErrorOf(cause).Reason}
	if stopErrorOf(cause).Hung { // the reason may quote a health check's response; do not store it
		report.Reason = "its check has not passed for the time of --failover-after"
	}
	return report
}

// exitedReport returns the final report of a run whose COMMAND exited or died of a signal.
func exitedReport(res guard.Result, ctl Control) api.RunReport {
	report := api.RunReport{Outcome: api.RunExited, ExitCode: res.Code}
	switch {
	case ctl.GotSIGTERM != nil && ctl.GotSIGTERM():
		report.Reason = "peer got SIGTERM, and passed it on"
	case res.Signal != 0:
		report.Reason = fmt.Sprint("COMMAND got ", unix.SignalName(res.Signal))
	}
	return report
}
