//go:build unix

package guard

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// orphanInterval is how often the guard looks for new orphans. It has to poll: the kernel does not
// tell a subreaper about an adoption, and ^C reaches the command without passing through the guard.
// The interval is shorter than a person needs to react to the start of a daemon.
const orphanInterval = 100 * time.Millisecond

// maxNamed is how many processes a message lists.
const maxNamed = 5

func newSessions(command int) sessions {
	initial, _ := unix.Getsid(0)
	return sessions{guard: os.Getpid(), initial: initial, command: command, states: map[int]sessionState{}}
}

// sparesDaemons reports whether the guard needs to tell daemons from the job.
func (s *supervisor) sparesDaemons() bool { return subreaper && !s.cmd.All && !s.stopDaemons }

// mustDivideSessions reports whether a planned stop has yet to decide which daemons it spares.
func (s *supervisor) mustDivideSessions() bool {
	return subreaper && !s.cmd.All && s.phase == phasePlannedStop && s.stopDaemons
}

// spareLaterDaemons follows the first signal of a planned stop. Every session that began before that
// signal must end, and later ones may become daemons. listed is the result of the search before the
// signal, and pidAtSignal is what lastPID returned just before it. spareLaterDaemons returns the
// processes of the sessions that began in between, except for the jobs of inner guards.
func (s *supervisor) spareLaterDaemons(listed []process, pidAtSignal int) (late []process) {
	if !s.mustDivideSessions() {
		return nil
	}
	s.searchUntilDeadline(func() {
		tree := descendants(0)
		missed := s.sessions.termSent(tree, listed, pidRange{after: pidAtSignal, last: lastPID()})
		s.stopDaemons = false
		late = slices.DeleteFunc(withoutInnerJobs(tree), func(p process) bool { return !missed[p.session] })
	})
	return late
}

// spareDaemonsFromNow is spareLaterDaemons for a TERM that systemd has just sent to every process.
func (s *supervisor) spareDaemonsFromNow() {
	s.spareLaterDaemons(s.listBeforeStop(), lastPID())
}

// listBeforeStop returns the argument of spareLaterDaemons for a stop that needs no list of its own.
func (s *supervisor) listBeforeStop() (listed []process) {
	if s.mustDivideSessions() {
		s.searchUntilDeadline(func() { listed = s.leftoversForTerm() })
	}
	return listed
}

// observeOrphans records the sessions that have detached. It reads all of /proc only if there may
// be a new one.
func (s *supervisor) observeOrphans() {
	if s.commandExited || !slices.ContainsFunc(adoptedPIDs(), s.mayHaveDetached) {
		return
	}
	tree := descendants(0)
	if isAlive(s.pid) {
		s.sessions.observe(tree)
	}
}

// mayHaveDetached reports whether the session of a child may have detached since it was observed.
func (s *supervisor) mayHaveDetached(child int) bool {
	session, err := unix.Getsid(child)
	if err != nil || s.sessions.isCommands(session) {
		return false
	}
	if s.sessions.states[session] == attached {
		_, leaderErr := unix.Getsid(session)
		return child == session || leaderErr != nil
	}
	return s.sessions.states[session] == unseen
}

// handleOrphan handles the wait status of an orphan.
func (s *supervisor) handleOrphan(c childStatus) {
	if !c.status.Signaled() || !s.sparesDaemons() {
		return
	}
	added := s.sessions.orphanKilled(descendants(0), c.pid)
	if len(added) > 0 && s.awaitsBackground() {
		s.cleanUp()
		return
	}
	_, termIsHeld := s.delayed[syscall.SIGTERM]
	if len(added) > 0 && s.cleaningUp && !termIsHeld { // the other leftovers have had their TERM
		late := slices.DeleteFunc(s.leftovers(), func(p process) bool { return !added[p.session] })
		s.signalEach(late, syscall.SIGTERM)
	}
}

// leftovers returns the descendants that must be stopped and are not in the command's groups.
func (s *supervisor) leftovers() []process {
	return slices.DeleteFunc(processesOutsideJob(s.job), func(p process) bool {
		return !s.stopDaemons && !s.sessions.endsWithCommand(p.session)
	})
}

// leftoversForTerm is like leftovers, but avoids a scan of /proc if the guard waits for all its
// descendants anyway.
func (s *supervisor) leftoversForTerm() []process {
	if !s.stopDaemons {
		return s.leftovers()
	}
	all, ok := listedDescendants()
	if !ok {
		return s.leftovers()
	}
	return slices.DeleteFunc(all, func(p process) bool { return p.dead || s.ownsGroup(p.group) })
}

// killLeftovers sends KILL to the leftovers, and returns what signalEach does. On a host with thousands
// of processes, a scan of /proc would outlast the lease. So if all descendants must end, it kills each
// as soon as the kernel lists it. The guard repeats that until it has no child left.
func (s *supervisor) killLeftovers() (hit, denied bool) {
	var targets []process
	seen := map[int]bool{s.witnessPID: true}
	kill := func(p process) {
		if seen[p.pid] || p.dead || s.ownsGroup(p.group) {
			return
		}
		_ = syscall.Kill(p.pid, syscall.SIGKILL)
		seen[p.pid] = true
		targets = append(targets, p)
	}
	if !s.stopDaemons || !visitDescendants(kill) {
		for _, p := range s.leftovers() {
			kill(p)
		}
	}
	return s.signalEach(targets, syscall.SIGKILL) // again, for the result and one message about them all
}

// warnAboutDaemons names what a failed command or a planned stop leaves running, because part of the
// job can look like a daemon: one whose wrapper was killed unnoticed, or a task started during the stop.
func (s *supervisor) warnAboutDaemons() {
	if left := processesOutsideJob(s.job); len(left) > 0 {
		s.stderr.print("detached from COMMAND and still running: " + nameProcesses(left) + "; see `peer help locking`")
	}
}

// announceStop tells the user about the signalled processes that are outside the command's
// session. It mentions each session once.
func (w *stderrWriter) announceStop(signalled []process, command int) {
	sessions := newSessions(command)
	outside := slices.DeleteFunc(signalled, func(p process) bool {
		return p.dead || sessions.isCommands(p.session) || slices.Contains(w.announced, p.session)
	})
	if len(outside) == 0 {
		return
	}
	for _, p := range outside {
		w.announced = append(w.announced, p.session)
	}
	w.print("stopping what COMMAND started in another session: " + nameProcesses(outside) + "; see `peer help locking`")
}

// announceKill is announceStop for the processes that the holder has killed itself.
func (g *Guard) announceKill(killed []process) {
	var stderr stderrWriter
	stderr.announceStop(killed, g.job.pid)
	stderr.flush()
}

func nameProcesses(list []process) string {
	var names []string
	for _, p := range list[:min(len(list), maxNamed)] {
		names = append(names, fmt.Sprintf("%q (pid %d)", p.name, p.pid))
	}
	text := strings.Join(names, ", ")
	if len(list) > maxNamed {
		text += fmt.Sprintf(" and %d more", len(list)-maxNamed)
	}
	return text
}
