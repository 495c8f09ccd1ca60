package runner

import (
	"errors"
	"fmt"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"github.com/peerhq/peer/lockclient"
)

const (
	// cronLateness is how long after its time a job under cron may start.
	cronLateness = 5 * time.Minute
	// maxPeriod is a day less than the history keeps a name.
	maxPeriod = 39 * 24 * time.Hour
)

// A Schedule says when a job's next run is due. It starts nothing. The zero value states nothing.
type Schedule struct {
	period time.Duration      // or lockclient.ExpectNever
	times  *cron.SpecSchedule // works on the results of wallClock
	zone   *time.Location
}

// ParseSchedule parses the value of --expect.
func ParseSchedule(text string) (Schedule, error) {
	const want = "want a duration such as 26h, a cron expression in quotes such as '0 3 * * 1-5', or never"
	period, err := time.ParseDuration(text)
	switch {
	case text == "never":
		return Schedule{period: lockclient.ExpectNever}, nil
	case err == nil && (period < time.Second || period > maxPeriod):
		return Schedule{}, fmt.Errorf("want 1s to %.0fh: the history keeps a name for 40 days", maxPeriod.Hours())
	case err == nil:
		return Schedule{period: period}, nil
	case !strings.ContainsAny(text, "@ \t"):
		return Schedule{}, errors.New(want)
	}
	const crontab = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DowOrDom
	parsed, err := cron.MustNewParser(crontab).Parse(text)
	if err != nil {
		return Schedule{}, fmt.Errorf("%w; %s", err, want)
	}
	times, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return Schedule{}, errors.New(want)
	}
	s := Schedule{times: times, zone: times.Location}
	times.Location = time.UTC
	if s.next(time.Now()).IsZero() {
		return Schedule{}, errors.New("that day never comes")
	}
	return s, nil
}

// next returns the first time of the cron expression after t, or the zero time. Schedulers differ
// where summer time skips or repeats an hour, so it takes the latest reading: a skipped time is left
// out, and a repeated one counts once, at its second occurrence.
func (s Schedule) next(t time.Time) time.Time {
	end := t.AddDate(5, 0, 0)
	for wall := s.times.Next(wallClock(t.In(s.zone))); !wall.IsZero() && wall.Before(end); wall = s.times.Next(wall) {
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
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// overdueAfter returns lockclient.RunReport.Expect for a run that begins at start.
func (s *Spec) overdueAfter(start time.Time) time.Duration {
	if s.Expect.times == nil {
		return s.Expect.period
	}
	due := s.Expect.next(start)
	if free := start.Add(s.MinHold); !due.After(free) { // no run can begin while this one keeps the lock
		due = s.Expect.next(free)
	}
	if due.IsZero() {
		return lockclient.ExpectNever
	}
	return due.Sub(start) + cronLateness + s.ConnectWait
}
