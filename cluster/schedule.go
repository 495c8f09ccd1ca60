package cluster

import (
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/watch"
)

// This peer exchanges heartbeats with a few members, its partners, over long-lived connections, the
// watch streams. An echo is a partner's acknowledgement of a heartbeat. The core is the membership
// state machine, and a tick is the periodic input that runs its timers.

// tickSchedule decides when the core loop ticks and sends heartbeats. Waking an idle process
// costs more than the tick itself. So an idle loop ticks only for each heartbeat, and once more
// when the echoes of that heartbeat are due. After any activity it ticks every core.TickEvery
// again, so that failure detection is not delayed.
type tickSchedule struct {
	nextBeat     time.Duration // all times are durations since Start
	nextTick     time.Duration // when the next tick is due
	lastActivity time.Duration // when something last happened
}

const (
	// idleAfter is how long there must be no activity before the loop ticks less often. It is
	// longer than the time for which the core retransmits any message.
	idleAfter = 10 * time.Second
	// idleBeatInterval is the heartbeat interval while idle. A partner that is silent for one
	// second is redialled, so this interval plus beatSlack must not exceed that.
	idleBeatInterval = 900 * time.Millisecond
	// clockSlack is the shortest wait for the next heartbeat. Heartbeats are aligned to the wall
	// clock, so a small adjustment of that clock could otherwise cause two in a row.
	clockSlack = 10 * time.Millisecond
	// beatSlack is how late a heartbeat or its echo may be before that counts as a sign
	// of trouble.
	beatSlack = 100 * time.Millisecond
)

func newTickSchedule(now time.Duration) tickSchedule {
	return tickSchedule{nextBeat: now + core.TickEvery, nextTick: now + core.TickEvery, lastActivity: now}
}

// idle reports whether there has been no activity for idleAfter.
func (s *tickSchedule) idle(now time.Duration) bool { return now-s.lastActivity >= idleAfter }

// beatDue reports whether a heartbeat is due at now, and if so schedules the next one. Heartbeats
// are aligned to the wall clock, so all hosts send at about the same time. A process that wakes
// to send then also receives its partners' heartbeats, instead of being woken by each. Heartbeats
// that were missed during a pause of the process are skipped.
func (s *tickSchedule) beatDue(now time.Duration, clock time.Time) bool {
	if now < s.nextBeat {
		return false
	}
	every := core.BeatEvery
	if s.idle(now) {
		every = idleBeatInterval
	}
	wait := every - time.Duration(clock.UnixNano())%every
	if wait < clockSlack {
		wait += every
	}
	s.nextBeat = now + wait
	return true
}

// checkLinks counts a late heartbeat or echo on any watch stream (link) as activity.
func (s *tickSchedule) checkLinks(now time.Duration, links []core.Link) {
	for _, l := range links {
		if now-l.LastHeard > idleBeatInterval+beatSlack || l.EchoWait > beatSlack {
			s.lastActivity = now
			return
		}
	}
}

// scheduleNext schedules the tick after the one at now, and returns the time until then.
func (s *tickSchedule) scheduleNext(now time.Duration) time.Duration {
	s.nextTick = min(now+core.TickEvery, s.nextBeat)
	if s.idle(now) && s.nextBeat-now < idleBeatInterval-core.TickEvery/2 { // the echoes have been checked
		s.nextTick = s.nextBeat
	}
	return s.nextTick - now
}

// reschedule moves the next tick forward if activity has ended an idle period, and returns the
// time until that tick. It returns 0 if the schedule is unchanged.
func (s *tickSchedule) reschedule(now time.Duration) time.Duration {
	if s.idle(now) || s.nextTick <= now+core.TickEvery {
		return 0
	}
	s.nextTick = now + core.TickEvery
	return core.TickEvery
}

// hasActivity reports whether out contains anything that does not occur in a stable cluster.
// Redialling failed members does not count, because it goes on for as long as they are remembered.
func hasActivity(out *core.Output) bool {
	return len(out.Changes)+len(out.Sends)+len(out.Dials)+len(out.Closes) > 0 || out.Stalled > 0
}

// readLinks returns the state of the watch streams, on the core's clock.
func (lp *coreLoop) readLinks() []core.Link {
	lp.watchLinks = lp.session.Load().watch.Links(lp.watchLinks[:0])
	lp.coreLinks = lp.coreLinks[:0]
	for _, l := range lp.watchLinks {
		lp.coreLinks = append(lp.coreLinks, lp.convertLink(l))
	}
	return lp.coreLinks
}

// convertLink converts l to the core's clock, and records the partner's latest heartbeat.
func (lp *coreLoop) convertLink(l watch.Link) core.Link {
	heard := time.Duration(0)
	if !l.LastHeard.IsZero() {
		heard = l.LastHeard.Sub(lp.started)
		if p := lp.publisher.pulses[core.ID(l.Peer)]; p != nil {
			p.recordHeartbeat(heard)
		}
	}
	return core.Link{Peer: core.ID(l.Peer), LastHeard: heard, EchoWait: l.EchoWait, Outbound: l.Out}
}
