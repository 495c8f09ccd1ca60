package describe

import (
	"cmp"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// Suspension says why s was made, by whom, and when it ends. The time is in the zone of now.
func Suspension(s api.Suspension, now time.Time) string {
	until := "until it is resumed"
	if s.Until != nil {
		until = "until " + DueTime(s.Until.In(now.Location()), now) + s.Until.In(now.Location()).Format(" MST")
	}
	return cmp.Or(s.Reason, "no reason given") + " (" + s.By + ", " + until + ")"
}

// DueTime formats t to the minute, in its own zone. It has the weekday if t is in the next six days, and otherwise the date.
func DueTime(t, now time.Time) string {
	if ahead := t.Sub(now); ahead > -time.Hour && ahead < 6*24*time.Hour {
		return t.Format("Mon 15:04")
	}
	return t.Format("2006-01-02 15:04")
}
