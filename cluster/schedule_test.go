package cluster

import (
	"testing"
	"time"

	"github.com/peerhq/peer/cluster/internal/core"
)

// run ticks s for d. It returns the number of ticks and of heartbeats, and the longest gap
// between two of each. ahead is the offset of the wall clock.
func (s *tickSchedule) run(from, d, ahead time.Duration, links []core.Link) (ticks, beats int, tickGap, beatGap time.Duration) {
	lastBeat := from
	for now := s.nextTick; now < from+d; {
		ticks++
		if s.beatDue(now, time.Unix(0, int64(now+ahead))) {
			beats++
			beatGap = max(beatGap, now-lastBeat)
			lastBeat = now
			for i := range links {
				links[i].LastHeard = now
			}
		}
		s.checkLinks(now, links)
		wait := s.scheduleNext(now)
		tickGap = max(tickGap, wait)
		now += wait
	}
	return ticks, beats, tickGap, beatGap
}

// An idle peer ticks twice per heartbeat and aligns its heartbeats with the wall clock. A late echo
// restores the fast tick rate.
func TestPace(t *testing.T) {
	for _, ahead := range []time.Duration{0, 123 * time.Millisecond, time.Hour + 899*time.Millisecond} {
		p := newTickSchedule(0)
		links := []core.Link{{Peer: 1}}
		if _, _, tick, beat := p.run(0, idleAfter, ahead, links); tick > core.TickEvery || beat > core.BeatEvery+clockSlack {
			t.Errorf("ahead %v: after the start up to %v between ticks and %v between beats", ahead, tick, beat)
		}
		ticks, beats, _, beat := p.run(idleAfter, 90*time.Second, ahead, links)
		if ticks < 198 || ticks > 203 || beats < 99 || beats > 102 || beat > idleBeatInterval+clockSlack {
			t.Errorf("ahead %v: %d ticks and %d beats, up to %v apart, in 90 s", ahead, ticks, beats, beat)
		}
		if off := (p.nextBeat + ahead) % idleBeatInterval; off != 0 {
			t.Errorf("ahead %v: beats %v beside the common instant", ahead, off)
		}
		now := p.nextTick
		links[0].EchoWait = beatSlack + 1
		p.checkLinks(now, links)
		if wait := p.scheduleNext(now); wait > core.TickEvery {
			t.Errorf("ahead %v: next tick %v after a beat without its echo", ahead, wait)
		}
	}
}
