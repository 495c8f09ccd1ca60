//go:build unix

package guard

import (
	"path/filepath"
	"slices"
	"syscall"
)

// A command that exits by itself may leave work in the background, as `tee >(xz >f)` does. The guard
// first waits for that work, and then cleans up: it sends TERM, and KILL a grace period later.

// endingSignals are the signals with which a user ends a job.
var endingSignals = []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGKILL}

// mayAwaitBackground reports whether the command, which has ended with ws, gets Config.BackgroundWait.
// It does after a failure too, because a background process may be about to log the error.
func (s *supervisor) mayAwaitBackground(ws syscall.WaitStatus) bool {
	wasEnded := ws.Signaled() && slices.Contains(endingSignals, ws.Signal())
	hasTimedOut := ws.ExitStatus() == timeoutStatus && filepath.Base(string(s.cmd.Path)) == "timeout"
	return s.cmd.BackgroundWait > 0 && !wasEnded && !hasTimedOut && !s.askedToStop && !s.interrupted
}

// hasInterruptedWork reports whether a part of the job has outlived a signal that was meant to end it, as
// under `timeout su -c`. Waiting for that part would defeat the timeout.
func (s *supervisor) hasInterruptedWork() bool {
	if len(s.sessions.states) == 0 {
		return false
	}
	tree, _ := listedDescendants()
	return slices.ContainsFunc(tree, func(p process) bool { return !p.dying && s.sessions.states[p.session] == interrupted })
}

func (s *supervisor) awaitsBackground() bool { return s.backgroundUntil != 0 }

// endBackgroundWait ends the wait, if there is one, and tells the holder which processes have not finished.
func (s *supervisor) endBackgroundWait() {
	if !s.awaitsBackground() {
		return
	}
	s.backgroundUntil = 0
	s.searchUntilDeadline(func() {
		if names := s.nameUnfinished(); names != "" {
			s.sendReport(report{Kind: reportUnfinished, Text: names})
		}
	})
}

// nameUnfinished names the running processes of the command that are not daemons, or returns "".
func (s *supervisor) nameUnfinished() string {
	if !subreaper && s.groupsAreRunning() {
		return "its process group"
	}
	return nameProcesses(slices.DeleteFunc(currentDescendants(), s.isDaemonOrDying))
}

// currentDescendants scans /proc only if the kernel does not list the descendants.
func currentDescendants() []process {
	if tree, ok := listedDescendants(); ok {
		return tree
	}
	return descendants(0)
}

func (s *supervisor) isDaemonOrDying(p process) bool {
	isDaemon := !s.ownsGroup(p.group) && !s.sessions.endsWithCommand(p.session)
	return isDaemon || p.dying
}

// loginCaches maps each program that only saves a later login to the argument that shows this use. Such
// a program stays in the command's session for minutes, and so looks like work.
var loginCaches = map[string]string{
	"git":                          "credential-cache--daemon",
	"git-credential-cache--daemon": "",   // the same before git 2.29
	"ssh":                          "-W", // the hop through a bastion, which ControlPersist keeps open
}

func isLoginCache(args []string) bool {
	sign, isListed := loginCaches[filepath.Base(args[0])]
	return isListed && (sign == "" || slices.Contains(args, sign))
}

// onlyLoginCachesIn reports whether tree has a login cache, and otherwise only daemons. The caches then
// stay like daemons, because another ssh may be using the connection.
func (s *supervisor) onlyLoginCachesIn(tree []process) bool {
	if slices.ContainsFunc(tree, s.sessions.undecided) {
		return false
	}
	left := slices.DeleteFunc(tree, s.isDaemonOrDying)
	return len(left) > 0 && !slices.ContainsFunc(left, func(p process) bool { return !isLoginCache(argumentsOf(p.pid)) })
}

// lookForWork sets onlyLoginCaches. A scan confirms the kernel's list, which can miss a process that is starting.
func (s *supervisor) lookForWork() {
	s.onlyLoginCaches = s.onlyLoginCachesIn(currentDescendants()) && s.onlyLoginCachesIn(descendants(0))
}

// cleanUp stops what the command has left.
func (s *supervisor) cleanUp() {
	s.endBackgroundWait()
	s.cleaningUp = true
	s.killAt = clock() + int64(s.cmd.Grace)
	s.terminate(true)
}
