package cluster

import (
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/watch"
)

// pace schedules the owner's ticks. Waking an idle process costs more than the tick
// itself. So while nothing happens the owner ticks only with each heartbeat, and once
// more when its echoes must have arrived. After the first sign of anything else it ticks
// every core.TickEvery again, so that silence is noticed as early as ever.
type pace struct {
	beat time.Duration // when the next heartbeat is due
	due  time.Duration // when the next tick is due
	busy time.Duration // when something last happened
}

const (
	// calmAfter is how long nothing must have happened before the owner ticks less:
	// longer than the core repeats any message.
	calmAfter = 10 * time.Second
	// calmBeat is the interval of heartbeats while nothing happens. With beatSlack it is
	// a second, after which a silent partner is redialled.
	calmBeat = 900 * time.Millisecond
	// clockSlack is how far the wall clock may be adjusted within an interval without
	// causing a second heartbeat.
	clockSlack = 10 * time.Millisecond
	// beatSlack is how late a heartbeat or its echo may be before that counts as a sign
	// of trouble.
	beatSlack = 100 * time.Millisecond
)

func newPace(now time.Duration) pace {
	return pace{beat: now + core.TickEvery, due: now + core.TickEvery, busy: now}
}

// calm reports whether nothing has happened for calmAfter.
func (p *pace) calm(now time.Duration) bool { return now-p.busy >= calmAfter }

// beats reports whether a heartbeat is due at now, and schedules the next one. All hosts
// send at the same time, as far as their clocks agree. So a process that is awake to send
// also receives the heartbeats of its partners, and is not woken by each. Heartbeats that
// were missed while the process did not run are not repeated.
func (p *pace) beats(now time.Duration, clock time.Time) bool {
	if now < p.beat {
		return false
	}
	every := core.BeatEvery
	if p.calm(now) {
		every = calmBeat
	}
	wait := every - time.Duration(clock.UnixNano())%every
	if wait < clockSlack {
		wait += every
	}
	p.beat = now + wait
	return true
}

// checkLinks looks for late heartbeats and echoes, which end the calm.
func (p *pace) checkLinks(now time.Duration, links []core.Link) {
	for _, l := range links {
		if now-l.Heard > calmBeat+beatSlack || l.Pending > beatSlack {
			p.busy = now
			return
		}
	}
}

// next schedules the tick after the one at now, and returns the time until then.
func (p *pace) next(now time.Duration) time.Duration {
	p.due = min(now+core.TickEvery, p.beat)
	if p.calm(now) && p.beat-now < calmBeat-core.TickEvery/2 { // the echoes have been checked
		p.due = p.beat
	}
	return p.due - now
}

// sooner returns the time until the next tick if that had to be moved forward because
// something has happened, otherwise 0.
func (p *pace) sooner(now time.Duration) time.Duration {
	if p.calm(now) || p.due <= now+core.TickEvery {
		return 0
	}
	p.due = now + core.TickEvery
	return core.TickEvery
}

// active reports whether out has anything that a cluster without changes does not cause.
// Looking for lost members is no change: it goes on for as long as they are remembered.
func active(out *core.Output) bool {
	return len(out.Changes)+len(out.Sends)+len(out.Dials)+len(out.Closes) > 0 || out.Stalled > 0
}

// readLinks returns the state of the watch streams, on the core's clock.
func (o *owner) readLinks() []core.Link {
	o.linksRead = o.session.Load().watch.Links(o.linksRead[:0])
	o.links = o.links[:0]
	for _, l := range o.linksRead {
		o.links = append(o.links, o.link(l))
	}
	return o.links
}

// link converts l to the core's clock, and records its heartbeat.
func (o *owner) link(l watch.Link) core.Link {
	heard := time.Duration(0)
	if !l.Heard.IsZero() {
		heard = l.Heard.Sub(o.started)
		if p := o.publisher.pulses[core.ID(l.Peer)]; p != nil {
			p.touch(heard)
		}
	}
	return core.Link{Peer: core.ID(l.Peer), Heard: heard, Pending: l.Pending, Out: l.Out}
}
