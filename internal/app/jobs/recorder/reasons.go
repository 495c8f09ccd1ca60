package recorder

import (
	"errors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// ReasonHung is the reason of a run that was stopped because its health check kept failing. It does
// not quote the check's response, which is not for everybody who may read the history.
const ReasonHung = "its check has not passed for the time of --failover-after"

const signalPrefix = "peer got "

// SignalReason returns the reason of a run that ended after peer had received a request to stop,
// such as SIGTERM. passedOn is true if peer has sent that signal to the work.
func SignalReason(signal string, passedOn bool) string {
	if passedOn {
		return signalPrefix + signal + ", and passed it on"
	}
	return signalPrefix + signal + " as COMMAND ended"
}

// ReasonInterrupted is the reason of a run that peer has stopped after Ctrl-C.
const ReasonInterrupted = signalPrefix + "SIGINT"

// Interrupted reports whether Ctrl-C has ended r. At a terminal the signal goes to the work alone,
// which then ends with 130.
func Interrupted(r ledger.Run) bool {
	return r.StopCause == ledger.StopInterrupt || r.Outcome == ledger.RunExited && r.ExitCode == 130
}

// LostReport returns the final report of a run whose lock was lost.
func LostReport(why error) api.RunReport {
	if lost, ok := errors.AsType[*lockclient.LostError](why); ok && lost.Reason != nil {
		why = lost.Reason // drop the lock's name and fence, which the record already has
	}
	return api.RunReport{Outcome: api.RunLost, Reason: why.Error()}
}
