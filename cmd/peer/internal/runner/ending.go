//go:build unix

package runner

import (
	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/guard"
)

// An ending is how a run under a lock has ended. It decides the run's history, the release and the exit status.
type ending int

const (
	endedByItself      ending = iota // or by a signal that this process has passed on
	endedByLimit                     // --at-most
	endedByLoss                      // the lock was lost, or could not be renewed in time
	endedByStop                      // the caller's context has ended, as for a handover
	endedByRestart                   // the same, but COMMAND starts again under the same lock
	endedByLostRestart               // the lock was lost during the stop for a restart
)

// endingOf classifies a run. isRestart says whether the caller has asked for a restart.
func endingOf(res guard.Result, seen supervision, isRestart bool) ending {
	isLost := seen.lost || res.Stopped
	// Without Planned or Stopped, COMMAND ended before the guard could stop it.
	isStopped := seen.cancelled && (res.Planned || res.Stopped)
	switch {
	case isStopped && !isRestart:
		return endedByStop
	case isStopped && isLost:
		return endedByLostRestart
	case isStopped:
		return endedByRestart
	case isLost:
		return endedByLoss
	case seen.overran && res.Planned:
		return endedByLimit
	}
	return endedByItself
}

// hasFailedToStop reports whether a COMMAND that was asked to stop has exited with an error of its own, as after a
// failed cleanup. A shell that a signal ends exits with 128 plus the signal's number, which is no failure.
func hasFailedToStop(res guard.Result) bool {
	const maxSignal = 64
	isSignal := res.Code > exit.Signal && res.Code <= exit.Signal+maxSignal
	return res.Code != exit.OK && !isSignal
}
