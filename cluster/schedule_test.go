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
func TestIdlePeerTicksTwicePerHeartbeat(t *testing.T) {
	for _, ahead := range []time.Duration{0, 123 * time.Millisecond, time.Hour + 899*time.Millisecond} {
		p := newTickSchedule(0)
		links := []core.Link{{Peer: 1}}
		if _, _, tick, beat := p.run(0, idleAfter, ahead, links); tick > core.TickEvery || beat > core.BeatEvery+clockSlack {
			t.Errorf("clock offset %v: after the start, gaps reach %v between ticks and %v between heartbeats, want at most TickEvery and BeatEvery", ahead, tick, beat)
		}
		ticks, beats, _, beat := p.run(idleAfter, 90*time.Second, ahead, links)
		if ticks < 198 || ticks > 203 || beats < 99 || beats > 102 || beat > idleBeatInterval+clockSlack {
			t.Errorf("clock offset %v: %d ticks and %d heartbeats in 90 s, up to %v apart, want about 200 and 100, idleBeatInterval apart", ahead, ticks, beats, beat)
		}
		if off := (p.nextBeat + ahead) % idleBeatInterval; off != 0 {
			t.Errorf("clock offset %v: the next heartbeat is %v off the wall-clock boundary, want 0", ahead, off)
		}
		now := p.nextTick
		links[0].EchoWait = beatSlack + 1
		p.checkLinks(now, links)
		if wait := p.scheduleNext(now); wait > core.TickEvery {
			t.Errorf("clock offset %v: the next tick after a late echo is in %v, want at most TickEvery", ahead, wait)
		}
	}
}
