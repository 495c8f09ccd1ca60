package web

import (
	"fmt"
	"strconv"
	"time"
)

// formatDuration formats a duration for people, with at most two units, rounded down.
func formatDuration(d time.Duration) string {
	d = max(d, 0)
	switch {
	case d < 10*time.Second:
		return strconv.FormatFloat(d.Truncate(100*time.Millisecond).Seconds(), 'f', 1, 64) + " s"
	case d < time.Minute:
		return strconv.Itoa(int(d.Seconds())) + " s"
	case d < 10*time.Minute:
		return formatTwoUnits(int(d.Minutes()), "min", int(d.Seconds())%60, "s")
	case d < time.Hour:
		return strconv.Itoa(int(d.Minutes())) + " min"
	case d < 24*time.Hour:
		return formatTwoUnits(int(d.Hours()), "h", int(d.Minutes())%60, "min")
	}
	return formatTwoUnits(int(d.Hours())/24, "d", int(d.Hours())%24, "h")
}

// formatTwoUnits returns text such as "2 h 5 min", or "2 h" if minor is 0.
func formatTwoUnits(major int, majorUnit string, minor int, minorUnit string) string {
	if minor == 0 {
		return fmt.Sprintf("%d %s", major, majorUnit)
	}
	return fmt.Sprintf("%d %s %d %s", major, majorUnit, minor, minorUnit)
}

// formatClock formats t as a time of day in UTC, with the date if t is 12 hours old or more.
func formatClock(t, now time.Time) string {
	if now.Sub(t) >= 12*time.Hour {
		return t.UTC().Format("2 Jan 15:04")
	}
	return t.UTC().Format("15:04:05")
}

func newTimestamp(t, now time.Time) Timestamp {
	return Timestamp{ISO: t.UTC().Format(time.RFC3339), Text: formatClock(t, now)}
}

// countShown describes how many rows are shown: "3 locks", or "3 of 12 locks".
func countShown(shown, all int, noun string) string {
	if shown == all {
		return plural(all, noun)
	}
	return strconv.Itoa(shown) + " of " + plural(all, noun)
}

func formatAgo(now, t time.Time) string { return formatDuration(now.Sub(t)) + " ago" }

// formatMillis formats a latency given in milliseconds.
func formatMillis(ms float64) string {
	switch {
	case ms < 10:
		return strconv.FormatFloat(ms, 'f', 2, 64) + " ms"
	case ms < 1000:
		return strconv.FormatFloat(ms, 'f', 0, 64) + " ms"
	}
	return strconv.FormatFloat(ms/1000, 'f', 1, 64) + " s"
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.Itoa(n) + " " + noun + "s"
}
