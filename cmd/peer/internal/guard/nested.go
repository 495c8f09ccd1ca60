//go:build unix

package guard

import (
	"slices"
	"syscall"
)

// A command may run another peer, which has a guard of its own. In a planned stop, the outer guard
// sends TERM to the inner holder but not to the inner guard's descendants, because the holder passes
// it on, and a second TERM would abort their cleanup. An inner holder may only forward TERM to its
// command's group, so the outer guard also tells the inner one that the whole job must stop. KILL,
// and the TERM for a lost lock, reach all descendants directly.

// outerStopSignal tells a guard that the next TERM from its holder belongs to a planned stop. Guards
// of every release catch it.
const outerStopSignal = syscall.SIGALRM

// delegateStop leaves the descendants of inner guards to those guards, and returns the other targets.
func delegateStop(targets []process) []process {
	direct := withoutInnerJobs(targets)
	for _, p := range direct {
		if p.name == Name {
			_ = syscall.Kill(p.pid, outerStopSignal)
		}
	}
	return direct
}

// withoutInnerJobs returns tree without the descendants of the guards in it. tree must list parents
// before their children.
func withoutInnerJobs(tree []process) []process {
	guarded := make(map[int]bool) // the inner guards and their descendants
	for _, p := range tree {
		guarded[p.pid] = p.name == Name || guarded[p.parent]
	}
	return slices.DeleteFunc(tree, func(p process) bool { return guarded[p.parent] })
}

// outerStopBegan reports whether an outer guard has left a planned stop to this one.
func (s *supervisor) outerStopBegan() bool {
	flushSignals()
	s.drainOwnSignals()
	return s.outerStop
}

// joinOuterStop begins a planned stop without a timeout, because the outer guard sends KILL.
func (s *supervisor) joinOuterStop() { s.stopGracefully(order{Kill: noDeadline, MainFirst: true}) }
