//go:build unix

package guard

import (
	"errors"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

// caughtSignals are the signals that the guard, the process that supervises the command, catches so
// that it outlives the command. They are caught, not ignored, because the command would inherit
// ignored signals.
var caughtSignals = []syscall.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGPIPE,
	syscall.SIGALRM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU,
}

// Catch delivers sigs to c, except signals that this process was started to ignore, for example
// by nohup: its commands must ignore them too. signal.Ignored does not detect this for SIGTSTP,
// so ignoresAny does.
func Catch(c chan<- os.Signal, sigs ...syscall.Signal) {
	for _, sig := range sigs {
		if !signal.Ignored(sig) && (sig != syscall.SIGTSTP || !ignoresAny(0, sig)) {
			signal.Notify(c, sig)
		}
	}
}

// stopSignals ask a command to end. HUP is not among them, because it also asks for a reload.
var stopSignals = []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT}

// forwardSignal forwards a signal to the command's process group. The signal was sent to the
// holder: the guard's parent process, which holds the lock.
func (s *supervisor) forwardSignal(sig syscall.Signal) {
	if sig == syscall.SIGINT { // it did not come from the command's terminal
		s.endInterruptWitness()
	}
	if s.awaitsBackground() && slices.Contains(endingSignals, sig) {
		s.cleanUp()
		return
	}
	if sig == syscall.SIGTERM || sig == syscall.SIGINT {
		s.askedToStop = true
	}
	if slices.Contains(stopSignals, sig) && s.sparesDaemons() {
		s.observeOrphans()
		s.sessions.commandSignalled(descendants(0))
	}
	if s.tty != nil {
		switch {
		case sig == syscall.SIGCONT && s.tty.foreground() == s.cmd.Group && s.tty.commandUsesIt:
			s.giveTerminal()
		case sig == syscall.SIGWINCH && s.ownsGroup(s.tty.foreground()):
			return // the terminal has already sent it to the command
		}
	}
	s.sendOrDelay(sig)
}

// unitSignalDelay is how long signals for the command are delayed in a systemd unit. systemd sends
// the signal that ends a unit to all its processes, the main one first. A forwarded copy would be
// the command's second signal, which many programs take for "exit at once". So the guard waits. If
// the guard gets the signal too, systemd has signalled the whole unit, and the copy is dropped. On
// a slow host systemd has needed more than 50 ms from the first process to the last.
const unitSignalDelay = 200 * time.Millisecond

// termMergeDelay is how long TERM is delayed outside a unit, so that two TERMs in quick succession
// reach the command as one. A wrapper such as timeout(1) sends two: one to the holder, and one to
// the process group that contains the holder. Forwarding the first at once and dropping the second
// would be faster. But it could drop a deliberate second TERM, sent because the command was seen to
// react to the first.
const termMergeDelay = 50 * time.Millisecond

// duplicateWindow is how long after a signal to the whole unit the holder's forwarded copy may
// arrive on a busy host. Any signal of that kind within this time is taken for a copy.
const duplicateWindow = time.Second

// sendOrDelay sends sig to the command's group, or delays it if it may be a duplicate.
func (s *supervisor) sendOrDelay(sig syscall.Signal) {
	mayBeCopy := s.holderIsUnitMain && slices.Contains(caughtSignals, sig)
	switch {
	case sig == syscall.SIGTERM && s.isStopping(): // the stop sends its own TERM
	case sig == syscall.SIGTERM || mayBeCopy:
		s.delaySignal(sig)
	default:
		s.signalCommand(sig)
	}
}

// delaySignal queues sig for sendDelayed, unless it is queued already.
func (s *supervisor) delaySignal(sig syscall.Signal) {
	if _, held := s.delayed[sig]; !held {
		s.delayed[sig] = clock()
	}
}

// detectsUnitSignals reports whether the guard can detect a signal that systemd sends to all
// processes of the unit. It can if the holder is the unit's main process, or through the witness,
// an idle child process that such a signal kills.
func (s *supervisor) detectsUnitSignals() bool { return s.holderIsUnitMain || s.witnessPID != 0 }

// recordOwnSignal records a signal to the guard as a signal to the whole systemd unit. Outside
// a unit it says nothing about the command: `kill $(pidof peer)` reaches only the holder and
// the guard. It also records the signal of an outer guard.
func (s *supervisor) recordOwnSignal(sig os.Signal) {
	if sig == outerStopSignal {
		s.outerStop = true
	}
	if s.holderIsUnitMain {
		s.unitSignalAt[sig.(syscall.Signal)] = clock()
	}
}

func (s *supervisor) drainOwnSignals() {
	for len(s.ownSignals) > 0 {
		s.recordOwnSignal(<-s.ownSignals)
	}
}

// flushSignals waits until os/signal has delivered all signals that the runtime has caught. The
// delivering goroutine may lag by many milliseconds, and signal.Stop waits for it.
func flushSignals() {
	barrier := make(chan os.Signal, 1)
	Catch(barrier, syscall.SIGTERM)
	signal.Stop(barrier)
}

// unitReceived reports whether the whole unit got sig after, or shortly before, the time at.
func (s *supervisor) unitReceived(sig syscall.Signal, at int64) bool {
	return s.unitSignalAt[sig] > 0 && s.unitSignalAt[sig] > at-int64(duplicateWindow)
}

// sendDelayed sends the delayed signals that are due, and drops any that the command already
// got from systemd.
func (s *supervisor) sendDelayed() {
	s.drainOwnSignals() // after a stall, select may have picked the timer before a signal
	wait := termMergeDelay
	if s.detectsUnitSignals() {
		wait = unitSignalDelay
	}
	for sig, at := range s.delayed {
		switch {
		case s.unitReceived(sig, at):
			delete(s.delayed, sig)
			if sig == syscall.SIGTERM {
				s.lastTermAt = s.unitSignalAt[sig]
				s.groupsBeforeTerm = nil
				s.spareDaemonsFromNow()
			}
		case clock() < at+int64(wait):
		case sig == syscall.SIGTERM && s.phase == phaseRunning && s.outerStopBegan():
			s.joinOuterStop()
		case sig == syscall.SIGTERM && (s.isStopping() || s.cleaningUp):
			s.terminate(false)
		case sig == syscall.SIGTERM:
			delete(s.delayed, sig)
			s.forwardTerm()
		default:
			delete(s.delayed, sig)
			s.signalCommand(sig)
		}
	}
}

// signalCommand sends sig to the command's group.
func (s *supervisor) signalCommand(sig syscall.Signal) {
	if sig == syscall.SIGTERM {
		s.lastTermAt = clock()
	}
	_ = s.signalGroups(sig)
}

// signalEach sends sig to processes that must be stopped. hit reports whether any got the signal,
// and denied whether any failed with EPERM.
func (s *supervisor) signalEach(targets []process, sig syscall.Signal) (hit, denied bool) {
	var signalled []process
	for _, p := range targets {
		if p.pid == s.witnessPID {
			continue
		}
		err := syscall.Kill(p.pid, sig)
		if err == nil {
			signalled = append(signalled, p)
		}
		denied = denied || errors.Is(err, syscall.EPERM)
		_ = syscall.Kill(p.pid, syscall.SIGCONT) // a stopped process would not handle TERM
	}
	wasRunning := func(p process) bool { return !p.dying }
	if s.cleaningUp && sig == syscall.SIGTERM && slices.ContainsFunc(signalled, wasRunning) {
		s.sendReport(report{Kind: reportCleanup})
	}
	s.stderr.announceStop(signalled, s.pid)
	return len(signalled) > 0, denied
}
