// Package text formats lists, names, errors and durations for people.
package text

import (
	"fmt"
	"strings"
	"time"
)

// Clip truncates an untrusted string to 80 bytes for use in a message.
func Clip(s string) string {
	if len(s) > 80 {
		s = s[:80] + "…"
	}
	return s
}

// OneLine returns the text of err without line breaks, or "" for nil.
func OneLine(err error) string {
	if err == nil {
		return ""
	}
	return CollapseSpace(err.Error())
}

// CollapseSpace trims s and replaces each run of white space with one space, so that text from
// elsewhere cannot add lines to a message.
func CollapseSpace(s string) string { return strings.Join(strings.Fields(s), " ") }

// Millis converts d to milliseconds for a JSON field ending in _ms. It returns nil if d
// is not positive, which means that nothing was measured.
func Millis(d time.Duration) *float64 {
	if d <= 0 {
		return nil
	}
	ms := float64(d.Microseconds()) / 1000
	return &ms
}

// ShortDuration formats d with one unit: 450ms, 12s, 3m, 5h, 2d.
func ShortDuration(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%dms", max(d, 0).Milliseconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}
