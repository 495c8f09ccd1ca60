package schedule

import (
	"strings"
	"time"
)

// This file lets an agent read the schedule that `peer cron` has declared on another host.

// Expression returns the cron expression without its zone, or "" if s is none.
func (s Schedule) Expression() string { return s.expression }

// ZoneNamed returns the zone that Schedule.ZoneName has named.
func ZoneNamed(name string) (Zone, error) {
	if t, err := time.Parse("UTC-07:00", name); err == nil {
		_, offset := t.Zone()
		return Zone{location: time.FixedZone(name, offset)}, nil
	}
	location, err := time.LoadLocation(name)
	return Zone{location: location}, err
}

// DueAfter returns the first time of a cron expression after a run at t, and when a start with this --connect-wait is
// overdue. Both are zero if there is no such time.
func (s Schedule) DueAfter(t time.Time, connectWait time.Duration) (due, overdue time.Time) {
	due = s.dueAfter(t, clockSkew)
	if due.IsZero() {
		return due, due
	}
	return due, due.Add(cronLateness + connectWait)
}

// Agree reports whether two cron expressions are the same, and their zones agree on the first time after t. So UTC agrees
// with Etc/UTC.
func Agree(a, b Schedule, t time.Time) bool {
	return strings.EqualFold(a.expression, b.expression) && a.next(t).Equal(b.next(t))
}
