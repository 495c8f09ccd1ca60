package job

import (
	"fmt"
	"time"
)

// A late start has not seen Redis for longer than --connect-wait. So it runs the job only if it finds a record of the job
// that lacks this time, and if nobody has dealt with the job since.

// lateLimit returns until when s may start over after an outage, or the zero time if it never does.
func (s *start) lateLimit() time.Time {
	if !s.isLine() || !s.line.StartsOver {
		return time.Time{}
	}
	due, _ := s.schedule.OccurrenceAt(s.line.Due)
	return s.line.Due.Add(min(due.Interval()/3, maxLateStart))
}

// refuseLateStart decides for a scheduled time that no host has taken, as far as v shows.
func (s *start) refuseLateStart(v view) (d decision, isRefused bool) {
	switch {
	case !s.isLate:
		return d, false
	case v.Record == nil:
		reason := fmt.Sprintf("Redis has no record of %s after an outage, so another host may have run it; %s", s.name, checkFirst+s.howToRepeat())
		return decision{action: giveUp, reason: reason}, true
	case v.Record.Last.ByHand && v.lastGrant().After(s.due.Time):
		return skipBecause("%s has been run by hand since its time", s.name), true
	case v.fileHasChanged:
		return decision{action: giveUp, reason: "its file has changed during an outage; " + s.howToRepeat()}, true
	}
	return d, false
}
