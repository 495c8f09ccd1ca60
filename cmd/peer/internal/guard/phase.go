//go:build unix

package guard

// A phase says whether the guard is stopping the command, and why. It only moves forward. A command that
// exits by itself does not change it; see background.go.
type phase int

const (
	phaseRunning     phase = iota // no stop has begun
	phasePlannedStop              // the holder has ordered a PlannedStop, and the lock is still held
	phaseLockLost                 // the lock is lost or about to expire, or its holder is dead
)

// isStopping reports whether TERM has been sent, or is delayed.
func (s *supervisor) isStopping() bool { return s.phase != phaseRunning }

// enterPlannedStop leaves phaseRunning, and tells the holder.
func (s *supervisor) enterPlannedStop() {
	s.endBackgroundWait()
	s.phase = phasePlannedStop
	s.stopDaemons = true // until TERM is sent; see spareLaterDaemons
	s.sendReport(report{Kind: reportGracefulStop})
}

// enterLockLost leaves either of the earlier phases, and tells the holder.
func (s *supervisor) enterLockLost() {
	s.endBackgroundWait()
	s.phase = phaseLockLost
	s.stopDaemons = true
	s.sendReport(report{Kind: reportStopping})
}
