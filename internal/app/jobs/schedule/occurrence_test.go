package schedule

import (
	"strings"
	"testing"
	"time"
)

func occurrenceAt(t *testing.T, expression string, start time.Time) Occurrence {
	t.Helper()
	s, err := Parse(expression)
	if err != nil {
		t.Fatal(err)
	}
	o, ok := s.OccurrenceAt(start)
	if !ok {
		t.Fatalf("%q has no occurrence at %v", expression, start)
	}
	return o
}

func TestStartCountsForTheLastTimeUnlessTheNextIsImminent(t *testing.T) {
	for _, tt := range []struct{ expression, start, want, wantNext string }{
		{"0 3 * * *", "2027-01-05 03:00:00", "2027-01-05 03:00", "2027-01-06 03:00"},
		{"0 3 * * *", "2027-01-05 02:59:00", "2027-01-05 03:00", "2027-01-06 03:00"},
		{"0 3 * * *", "2027-01-05 02:58:59", "2027-01-04 03:00", "2027-01-05 03:00"},
		{"0 3 * * *", "2027-01-05 23:00:00", "2027-01-05 03:00", "2027-01-06 03:00"},
		{"* * * * *", "2027-01-05 03:00:54", "2027-01-05 03:00", "2027-01-05 03:01"},
		{"* * * * *", "2027-01-05 03:00:55", "2027-01-05 03:01", "2027-01-05 03:02"},
		{"0 8-17 * * 1-5", "2027-01-10 12:00:00", "2027-01-08 17:00", "2027-01-11 08:00"},
		{"@monthly", "2027-01-30 12:00:00", "2027-01-01 00:00", "2027-02-01 00:00"},
		{"0 0 29 2 *", "2027-01-05 12:00:00", "2024-02-29 00:00", "2028-02-29 00:00"},
	} {
		start, _ := time.Parse(time.DateTime, tt.start)
		o := occurrenceAt(t, "TZ=UTC "+tt.expression, start)
		const layout = "2006-01-02 15:04"
		if got, next := o.Time.Format(layout), o.Next.Format(layout); got != tt.want || next != tt.wantNext {
			t.Errorf("%q at %s counts for %s, followed by %s; want %s and %s", tt.expression, tt.start, got, next, tt.want, tt.wantNext)
		}
	}
}

func TestOnlyRecurringCronExpressionsHaveOccurrences(t *testing.T) {
	for _, expression := range []string{"26h", "never", "@reboot", "0 0 30 2 *"} {
		s, err := Parse(expression)
		if o, ok := s.OccurrenceAt(time.Now()); ok || err != nil {
			t.Errorf("%q has the occurrence %v (error: %v), want none", expression, o, err)
		}
	}
}

// A job is started every minute, from midnight until five hours later, and runs once for each occurrence.
func TestOccurrencesAcrossDaylightSavingTime(t *testing.T) {
	const spring, autumn = "2027-03-28", "2027-10-31" // in Berlin, 2:00 becomes 3:00, and then 3:00 becomes 2:00
	for _, tt := range []struct{ zone, day, expression, want string }{
		{"Europe/Berlin", spring, "30 2 * * *", "03:00+02"},
		{"Europe/Berlin", spring, "0 2,3 * * *", "03:00+02"},
		{"Europe/Berlin", spring, "30 1-3 * * *", "01:30+01 03:00+02 03:30+02"},
		{"Europe/Berlin", spring, "0 * * * *", "01:00+01 03:00+02 04:00+02 05:00+02"},
		{"Europe/Berlin", autumn, "30 2 * * *", "02:30+02"},
		{"Europe/Berlin", autumn, "0 2,3 * * *", "02:00+02 03:00+01"},
		{"Europe/Berlin", autumn, "@hourly", "01:00+02 02:00+02 02:00+01 03:00+01"},
		{"Europe/Berlin", autumn, "*/30 2 * * *", "02:00+02 02:30+02 02:00+01 02:30+01"},
		{"America/New_York", "2027-03-14", "30 2 * * *", "03:00-04"},
		{"America/New_York", "2027-11-07", "30 1 * * *", "01:30-04"},
		{"Australia/Lord_Howe", "2027-04-04", "45 1 * * *", "01:45+11"}, // the clocks go back by half an hour
	} {
		zone, err := time.LoadLocation(tt.zone)
		if err != nil {
			t.Fatal(err)
		}
		midnight, _ := time.ParseInLocation(time.DateOnly, tt.day, zone)
		expression := "TZ=" + tt.zone + " " + tt.expression
		last := occurrenceAt(t, expression, midnight)
		var runs []string
		for after := time.Minute; after < 298*time.Minute; after += time.Minute {
			o := occurrenceAt(t, expression, midnight.Add(after))
			if o.Time.Equal(last.Time) {
				continue
			}
			if !o.Time.Equal(last.Next) {
				t.Errorf("%s on %s: %v follows %v, want %v", expression, tt.day, o.Time, last.Time, last.Next)
			}
			runs = append(runs, o.Time.Format("15:04-07"))
			last = o
		}
		if got := strings.Join(runs, " "); got != tt.want {
			t.Errorf("%s on %s runs at %s, want %s", expression, tt.day, got, tt.want)
		}
	}
}

// Beyond the table in its file, a zone is given by a rule.
func TestOccurrenceOnTheLastDayOfALeapYear(t *testing.T) {
	o := occurrenceAt(t, "TZ=Europe/Berlin 0 3 * * *", time.Date(2040, 12, 31, 12, 0, 0, 0, time.UTC))
	if got := o.Time.Format(time.DateTime); got != "2040-12-31 03:00:00" || o.Interval() != 24*time.Hour {
		t.Errorf("the occurrence is at %s and lasts %v, want 3:00 on the same day and 24h", got, o.Interval())
	}
}
