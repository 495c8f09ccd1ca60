//go:build unix

package guard

import "maps"

// process holds the fields of /proc/PID/stat that the guard needs.
type process struct {
	pid, parent, group, session int
	name                        string
	started                     uint64 // start time in clock ticks since boot
	dead                        bool   // a zombie without running threads
	dying                       bool   // dead, or about to die of a signal
}

// A pidRange holds the process IDs that the kernel has assigned between two calls of lastPID. The ID of
// a session is that of the process that began it, so the range tells which sessions are that recent.
type pidRange struct{ after, last int }

// excludes reports whether pid is known to be outside the range. IDs wrap around at pid_max.
func (r pidRange) excludes(pid int) bool {
	switch {
	case r.after == 0 || r.last == 0:
		return false
	case r.last < r.after:
		return r.last < pid && pid <= r.after
	}
	return pid <= r.after || pid > r.last
}

type sessionState int

const (
	unseen      sessionState = iota
	attached                 // a chain of parents connects it to the command's session
	detached                 // a daemon: that chain has ended without a signal
	interrupted              // it ends with the command, because a signal came while it was attached, or it began before the TERM of a planned stop
)

// sessions tells the command's daemons from the parts of its job that run in other sessions, as
// under su -c. Once their parents are dead the two look alike, so it remembers which sessions had
// detached before a signal came. It does no I/O: each tree is a list of the guard's descendants.
type sessions struct {
	guard   int // the guard's process ID, which is the parent of every orphan
	initial int // the session in which the command was started
	command int // the command's process ID, which is its session if it calls setsid
	states  map[int]sessionState
}

func (s *sessions) isCommands(session int) bool { return session == s.initial || session == s.command }

// undecided reports whether p is an orphan whose wait status may be about to interrupt its session.
func (s *sessions) undecided(p process) bool {
	return p.dying && p.parent == s.guard && p.pid == p.session && s.states[p.session] != detached
}

// observe records which sessions are attached, and forgets those that have ended. The command must
// have been alive until tree was complete.
func (s *sessions) observe(tree []process) {
	connected := sessionsBelow(tree, func(p process) bool { return s.isCommands(p.session) || s.undecided(p) })
	states := make(map[int]sessionState)
	for _, p := range tree {
		switch {
		case s.states[p.session] == interrupted:
			states[p.session] = interrupted
		case connected[p.session]:
			states[p.session] = attached
		default:
			states[p.session] = detached
		}
	}
	s.states = states
}

// commandSignalled records that the command is about to get a signal that asks it to stop.
func (s *sessions) commandSignalled(tree []process) {
	s.interrupt(tree, func(p process) bool { return s.isCommands(p.session) })
}

// termSent records the TERM of a planned stop, which ends every session that began before it, daemons
// too. A daemon that detaches later is usually a service that the job's cleanup has restarted, and is
// spared. listed are the processes that were found before TERM, and later are the process IDs assigned
// since TERM. It returns the sessions that must end but were not listed.
func (s *sessions) termSent(tree, listed []process, later pidRange) (missed map[int]bool) {
	known := make(map[int]bool)
	for _, p := range listed {
		known[p.session] = true
		s.states[p.session] = interrupted
	}
	s.states[s.command] = interrupted
	return s.interrupt(tree, func(p process) bool {
		return !known[p.session] && !s.isCommands(p.session) && later.excludes(p.session)
	})
}

// cleanupTimedOut records that a planned stop is about to end with KILL, which includes the sessions
// that the cleanup has started and that have not detached.
func (s *sessions) cleanupTimedOut(tree []process) {
	s.interrupt(tree, func(p process) bool { return s.endsWithCommand(p.session) })
}

// commandKilled records that a signal has killed the command. Its children are orphans by now, so
// any orphan that leads a session and was never observed counts as one of them.
func (s *sessions) commandKilled(tree []process) {
	s.interrupt(tree, func(p process) bool {
		orphanedLeader := p.parent == s.guard && p.pid == p.session && !p.dying
		wasChild := orphanedLeader && s.states[p.session] == unseen
		return wasChild || s.isCommands(p.session) || s.states[p.session] == attached
	})
}

// orphanKilled records that a signal has killed the orphan pid, and returns the sessions that this
// interrupts. When su gets a signal, as from timeout(1), it kills only the leader of its job's
// session, and exits without reaping it.
func (s *sessions) orphanKilled(tree []process, pid int) map[int]bool {
	return s.interrupt(tree, func(p process) bool { return p.session == pid && s.states[pid] != detached })
}

// interrupt marks the result of sessionsBelow, and returns the sessions that were not marked before.
func (s *sessions) interrupt(tree []process, isRoot func(process) bool) map[int]bool {
	added := sessionsBelow(tree, isRoot)
	maps.DeleteFunc(added, func(session int, _ bool) bool { return s.states[session] == interrupted })
	for session := range added {
		s.states[session] = interrupted
	}
	return added
}

// endsWithCommand reports whether the processes of a session are stopped when the command exits.
func (s *sessions) endsWithCommand(session int) bool {
	return session == s.initial || s.states[session] == interrupted
}

// sessionsBelow returns the sessions of the processes that isRoot selects and, recursively, those of
// the children of any process in these sessions.
func sessionsBelow(tree []process, isRoot func(process) bool) map[int]bool {
	sessionOf := make(map[int]int)
	for _, p := range tree {
		sessionOf[p.pid] = p.session
	}
	found := make(map[int]bool)
	for before := -1; before != len(found); {
		before = len(found)
		for _, p := range tree {
			parentSession, inTree := sessionOf[p.parent]
			inherited := inTree && found[parentSession]
			if inherited || isRoot(p) {
				found[p.session] = true
			}
		}
	}
	return found
}
