// Package schedule reads the value of `peer lock --expect`, and works out for which time a job starts
// and when its next run is due. The command stores the schedule in the history, so that readers can
// apply it to later runs that state none. The package starts no jobs.
package schedule

import (
	"errors"
	"fmt"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"github.com/peerhq/peer/internal/base/duration"
	"github.com/peerhq/peer/internal/ledger"
)

// cronLateness is how long after its time a job under cron may start.
const cronLateness = 5 * time.Minute

// A Schedule says when a job's next run is due. It starts nothing. The zero value states nothing.
type Schedule struct {
	period     time.Duration // or ledger.ExpectNever
	text       string        // as it was typed, with any CRON_TZ=; empty unless it is a cron expression
	expression string
	times      *cron.SpecSchedule // works on the results of wallClock
	zone       *time.Location     // nil if no run is expected
}

// Parse parses the value of --expect.
func Parse(text string) (Schedule, error) {
	const want = "want a duration such as 26h or 7d, a cron expression in quotes such as '0 3 * * 1-5', or never"
	text = strings.Join(strings.Fields(text), " ")
	zone, expression, err := cutZone(text)
	if err != nil {
		return Schedule{}, err
	}
	period, err := duration.Parse(text)
	switch {
	case text == "never":
		return Schedule{period: ledger.ExpectNever}, nil
	case err == nil && period < time.Second:
		return Schedule{}, errors.New("want 1s or more")
	case err == nil:
		return Schedule{period: period, zone: zone}, nil
	case !strings.ContainsAny(text, "@ "):
		return Schedule{}, errors.New(want)
	}
	times, err := parseCron(expression)
	if err != nil {
		return Schedule{}, fmt.Errorf("%w; %s", err, want)
	}
	return Schedule{text: text, expression: expression, times: times, zone: zone}, nil
}

// Cron returns the cron expression as it was typed, or "" if s is none.
func (s Schedule) Cron() string { return s.text }

// Period returns the duration that s states, or 0 if it is none.
func (s Schedule) Period() time.Duration { return max(s.period, 0) }

// ZoneName returns the name of the zone in which s is read, or "" if it expects no runs. A zone without a name is
// called by its offset at t.
func (s Schedule) ZoneName(t time.Time) string {
	if s.zone == nil {
		return ""
	}
	zone, _ := zoneOf(t.In(s.zone)).load()
	return zone.String()
}

// ExpectsRuns reports whether s is a duration or a cron expression.
func (s Schedule) ExpectsRuns() bool { return s.zone != nil }

// CheckWatchable returns why nobody would notice if the run after the one at start were missed, or nil.
func (s Schedule) CheckWatchable(start time.Time, minHold time.Duration) error {
	if s.ExpectsRuns() && s.Expectation(start, minHold, 0).Expect == ledger.ExpectNever {
		return errors.New("its schedule has no next time")
	}
	return nil
}

// next returns the first time of the cron expression after t, or the zero time. Schedulers differ
// where summer time skips or repeats an hour, so it takes the latest reading: a skipped time is left
// out, and a repeated one counts once, at its second occurrence.
func (s Schedule) next(t time.Time) time.Time {
	end := t.AddDate(searchYears, 0, 0)
	for wall := nextMatch(s.times, wallClock(t.In(s.zone))); !wall.IsZero() && wall.Before(end); wall = nextMatch(s.times, wall) {
		at := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), 0, 0, s.zone)
		for _, reading := range []time.Time{at.Add(time.Hour), at} {
			if wallClock(reading).Equal(wall) {
				return reading
			}
		}
	}
	return time.Time{}
}

// wallClock returns the time at which a clock in UTC shows what one in the zone of t shows at t.
func wallClock(t time.Time) time.Time {
	return t.UTC().Add(offsetAt(t))
}

// dueAfter returns the time of the cron expression that follows a run at start, or the zero time.
func (s Schedule) dueAfter(start time.Time, minHold time.Duration) time.Time {
	due := s.next(start)
	if free := start.Add(minHold); !due.After(free) { // no run can begin while this one keeps the lock
		return s.next(free)
	}
	return due
}
