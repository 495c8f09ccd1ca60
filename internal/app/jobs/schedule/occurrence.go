package schedule

import (
	"strings"
	"time"
)

// A start counts for the coming time if it is at most maxEarly before it, as when the scheduler's clock is
// ahead of this host's. For frequent jobs the limit is a twelfth of the interval: 5 s for one minute.
const (
	maxEarly      = time.Minute
	earlyFraction = 12
)

// An Occurrence is one scheduled time of a cron expression, in the schedule's zone.
type Occurrence struct {
	Time time.Time
	Next time.Time // the scheduled time after it
}

// Interval returns the time until the next occurrence.
func (o Occurrence) Interval() time.Duration { return o.Next.Sub(o.Time) }

// OccurrenceAt returns the scheduled time for which a job starts at t: the last one before t, or one that is
// just about to come. ok is false unless s is a cron expression with recurring times.
func (s Schedule) OccurrenceAt(t time.Time) (o Occurrence, ok bool) {
	if s.times == nil || s.startAfter(t).IsZero() {
		return o, false
	}
	// The library searches only forwards, so look back twice as far until there is a time before t.
	back := time.Minute
	for s.startAfter(t.Add(-back)).After(t) {
		back *= 2
	}
	o.Next = s.startAfter(t.Add(-back))
	for !o.Next.After(t) {
		o = Occurrence{o.Next, s.startAfter(o.Next)}
	}
	if o.Next.Sub(t) <= min(maxEarly, o.Interval()/earlyFraction) {
		o = Occurrence{o.Next, s.startAfter(o.Next)}
	}
	return o, true
}

// startAfter returns when Debian's cron first starts the job after t, or the zero time. A time that summer time
// skips is made up when the clocks change. A repeated time counts twice only if the minute or the hour is a
// wildcard. Unlike next, which must not raise a false alarm, it has every time at which a job must be let run.
func (s Schedule) startAfter(t time.Time) time.Time {
	// Each round searches one period in which the zone's offset is constant, beginning with that of t.
	for inPeriod := t.In(s.zone); ; {
		begin, end := inPeriod.ZoneBounds()
		if !end.IsZero() && !end.After(inPeriod) { // for zones given by a rule, Go ends a leap year a day early
			end = end.Add(24 * time.Hour)
		}
		offset := offsetAt(inPeriod)
		after := t.UTC().Add(offset)
		lastShown := wallClock(begin.Add(-time.Second))
		isRepeated := !begin.IsZero() && lastShown.After(after)
		if isRepeated && !s.hasWildcardTime() {
			after = lastShown
		}
		wall := nextMatch(s.times, after)
		if wall.IsZero() {
			return wall
		}
		if at := wall.Add(-offset); end.IsZero() || at.Before(end) {
			return at.In(s.zone)
		}
		if wall.Before(wallClock(end)) {
			return end
		}
		t = end.Add(-time.Second)
		inPeriod = end
	}
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// hasWildcardTime reports whether the minute or the hour begins with "*".
func (s Schedule) hasWildcardTime() bool {
	fields := strings.Fields(s.expression)
	if len(fields) < 2 {
		return s.expression == "@hourly"
	}
	return fields[0][0] == '*' || fields[1][0] == '*'
}
