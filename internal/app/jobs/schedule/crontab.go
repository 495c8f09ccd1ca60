package schedule

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A Zone is the time zone in which the lines of a crontab are read.
type Zone struct {
	prefix   string // "CRON_TZ=NAME ", or empty for the host's zone
	location *time.Location
}

// LoadZone returns the zone with this name, or that of the host's cron if name is empty.
func LoadZone(name string) (Zone, error) {
	prefix := ""
	if name != "" {
		prefix = "CRON_TZ=" + name + " "
	}
	location, rest, err := cutZone(prefix)
	if rest != "" {
		err = fmt.Errorf("unknown time zone %s: want a name such as Europe/Berlin", name)
	}
	return Zone{prefix, location}, err
}

var (
	nicknames  = strings.Fields("@hourly @daily @midnight @weekly @monthly @yearly @annually")
	fieldNames = [len(cronFields)]string{"minute", "hour", "day of the month", "month", "day of the week"}
)

// ParseCrontab parses the five fields of a crontab's line, or a nickname such as @daily. Unlike Parse, it accepts only
// what Debian's cron would run, because no other scheduler gives the rest a meaning. Parse(s.Cron()) returns the same schedule.
func (z Zone) ParseCrontab(fields []string) (s Schedule, err error) {
	if err := checkDebian(fields); err != nil {
		return s, err
	}
	s = Schedule{expression: strings.Join(fields, " "), zone: z.location}
	s.text = z.prefix + s.expression
	s.times, err = parseCron(s.expression)
	return s, err
}

func checkDebian(fields []string) error {
	if len(fields) == 1 && strings.HasPrefix(fields[0], "@") {
		if !slices.Contains(nicknames, fields[0]) {
			return fmt.Errorf("%q is none of %s", fields[0], strings.Join(nicknames, ", "))
		}
		return nil
	}
	for i, word := range fields[:min(len(fields), len(cronFields))] {
		field := cronFields[i]
		switch set, ok := field.parse(word); {
		case !ok:
			return fmt.Errorf("%q is no valid %s (%d to %d)", word, fieldNames[i], field.low, field.high)
		case set == 0:
			return fmt.Errorf("%q selects no %s, because a range cannot run backwards", word, fieldNames[i])
		}
	}
	if len(fields) != len(cronFields) {
		return errors.New("the schedule does not have five fields")
	}
	return nil
}

// NextStart returns when Debian's cron first starts the job after t, or the zero time if it never does. A job at a fixed
// time runs once when the clocks change. One with a wildcard in its minute or hour just follows the clock.
func (s Schedule) NextStart(t time.Time) time.Time {
	for {
		t = s.startAfter(t)
		if t.IsZero() || !s.hasWildcardTime() {
			return t
		}
		if wall := wallClock(t.In(s.zone)); nextMatch(s.times, wall.Add(-time.Second)).Equal(wall) {
			return t.In(s.zone)
		}
	}
}

// StartsAt reports whether Debian's cron starts the job at minute, which is a whole minute.
func (s Schedule) StartsAt(minute time.Time) bool {
	return s.NextStart(minute.Add(-time.Second)).Equal(minute)
}
