//go:build unix

package guard

import (
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// terminate sends TERM to all processes that must be stopped, unless they have just got one. If
// mayWait is true and systemd may send TERM to the whole unit, it only queues TERM for sendDelayed.
// While mainSignal is set, it sends only that.
//
// It lists the processes before it signals any. A later search would also find what the command
// starts in response to TERM, such as `timeout 5 cleanup`. A process that leaves the command's group
// between the search and the signal may get only KILL.
func (s *supervisor) terminate(mayWait bool) {
	defer s.signalCommand(syscall.SIGCONT) // a stopped process would not handle TERM
	if mayWait && s.detectsUnitSignals() {
		s.delaySignal(syscall.SIGTERM)
		return
	}
	delete(s.delayed, syscall.SIGTERM)
	if s.holderIsUnitMain {
		flushSignals()
	}
	s.drainOwnSignals()
	now := clock()
	if s.unitReceived(syscall.SIGTERM, now) {
		s.spareDaemonsFromNow()
		return
	}
	if s.mainSignal != 0 {
		s.signalMain()
		return
	}
	var listed []process
	s.searchUntilDeadline(func() { listed = s.leftoversForTerm() })
	others := slices.Clone(listed)
	if s.phase == phasePlannedStop {
		others = delegateStop(others)
	}
	groupHasTerm := s.lastTermAt != 0 && now-s.lastTermAt <= int64(s.cmd.Grace)
	if !groupHasTerm && s.cleaningUp && s.groupsAreRunning() {
		s.sendReport(report{Kind: reportCleanup})
	}
	pidAtTerm := lastPID()
	if groupHasTerm {
		others = slices.DeleteFunc(others, s.isCleanup)
	} else {
		s.groupsBeforeTerm = nil
		s.signalCommand(syscall.SIGTERM)
	}
	s.signalEach(others, syscall.SIGTERM)
	late := s.spareLaterDaemons(listed, pidAtTerm)
	s.signalEach(delegateStop(late), syscall.SIGTERM)
}

// mainSignalFor returns the signal that only the main process gets in the stop o, or 0 if all get TERM.
// A shell passes no signal on, and runs its trap only after its child has exited. Any other program
// either handles TERM, or dies of it, and then its children get theirs.
func (s *supervisor) mainSignalFor(o order) syscall.Signal {
	switch {
	case s.commandExited:
		return 0
	case o.Signal == 0 && o.MainFirst && !leadsToShell(s.pid):
		return syscall.SIGTERM
	}
	return syscall.Signal(o.Signal)
}

// relays are programs that pass TERM on to their children only, and then wait for them.
var relays = []string{"make", "gmake", "sudo"}

// leadsToShell reports whether a TERM for the process pid may end up at a shell.
func leadsToShell(pid int) bool {
	program := argumentsOf(pid)[0]
	if !slices.Contains(relays, filepath.Base(program)) {
		return mayBeShell(program)
	}
	return slices.ContainsFunc(currentDescendants(), func(p process) bool { return p.parent == pid && !p.dying && leadsToShell(p.pid) })
}

var shells = []string{"sh", "ash", "bash", "rbash", "busybox", "csh", "dash", "fish", "ksh", "mksh", "oksh", "tcsh", "yash", "zsh"}

// mayBeShell reports whether program, the first argument of a process, is unknown or names a shell, as
// "/bin/sh", "-bash" and "ksh93" do.
func mayBeShell(program string) bool {
	return program == "" || slices.Contains(shells, strings.Trim(filepath.Base(program), "-.0123456789"))
}

// signalMain asks the command's main process to stop, and leaves its children to it.
func (s *supervisor) signalMain() {
	s.mainSignalled = true
	s.sendReport(report{Kind: reportMainSignalled, Signal: int(s.mainSignal)})
	var listed []process
	s.searchUntilDeadline(func() { listed = s.leftoversForTerm() })
	delegateStop(slices.Clone(listed)) // the main process may be an inner holder, or pass the signal on to one
	pidAtSignal := lastPID()
	_ = syscall.Kill(s.pid, s.mainSignal)
	s.spareLaterDaemons(listed, pidAtSignal)
}

// widenStop ends the main process's chance to stop its own children, and sends TERM to all processes
// if it had been asked to. After the deadline, KILL comes directly instead.
func (s *supervisor) widenStop() {
	termIsOwed := s.mainSignalled
	s.mainSignal = 0
	s.mainSignalled = false
	s.widenAt = 0
	if termIsOwed && clock() < s.deadline {
		s.sendReport(report{Kind: reportWidened})
		s.terminate(false)
	}
}

// forwardTerm sends the holder's TERM to the command's group. The other groups get theirs when the
// command exits, which a wrapper such as `sh -c` does while its child is still cleaning up. So
// forwardTerm first records which groups exist.
func (s *supervisor) forwardTerm() {
	s.groupsBeforeTerm = nil
	s.searchUntilDeadline(func() {
		all, ok := listedDescendants()
		if !ok {
			return
		}
		s.groupsBeforeTerm = make(map[int]bool)
		for _, p := range all {
			s.groupsBeforeTerm[p.group] = true
		}
	})
	s.signalCommand(syscall.SIGTERM)
}

// isCleanup reports whether p is in a group that was created after a forwarded TERM, and may
// therefore finish. Nothing may once the lock is lost.
func (s *supervisor) isCleanup(p process) bool {
	return s.phase != phaseLockLost && s.groupsBeforeTerm != nil && !s.groupsBeforeTerm[p.group]
}

// searchUntilDeadline runs a search for processes without letting it delay KILL. It skips the search
// if the deadline has passed, and kills the command's groups on time if the search outlasts it.
func (s *supervisor) searchUntilDeadline(search func()) {
	remaining := time.Duration(s.deadline - clock())
	if remaining <= 0 {
		return
	}
	command := s.job
	kill := time.AfterFunc(remaining, func() { _ = command.signalGroups(syscall.SIGKILL) })
	defer kill.Stop()
	search()
}

// groupsAreRunning reports whether the command's groups have a process that is not already dying, as
// it is if a script has killed its helper just before exiting. It never scans /proc.
func (s *supervisor) groupsAreRunning() bool {
	if s.signalGroups(0) != nil {
		return false
	}
	all, ok := listedDescendants()
	if !ok {
		return true
	}
	return slices.ContainsFunc(all, func(p process) bool { return !p.dying && s.ownsGroup(p.group) })
}
