package schedule

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/peerhq/peer/internal/ledger"
)

// clockSkew is how far the Redis server's clock may be behind that of cron. Without it, a run that
// seems to start just before its time would be expected again a moment later.
const clockSkew = 30 * time.Second

// stored is a Schedule in the history, as JSON.
type stored struct {
	Cron      string `json:"cron,omitempty"` // empty for a duration
	MinHoldMS int64  `json:"at_least_ms,omitempty"`
	// MaxDelayMS is how long a start may be held up: by --connect-wait, and by a random range in Cron.
	MaxDelayMS int64 `json:"connect_wait_ms,omitempty"`
	storedZone
}

// An Expectation is what a run reports about the next one. See ledger.RunReport for the fields.
type Expectation struct {
	Expect   time.Duration
	Schedule string
}

// Expectation returns what a run that begins at start reports. minHold and connectWait are its
// --at-least and --connect-wait.
func (s Schedule) Expectation(start time.Time, minHold, connectWait time.Duration) Expectation {
	if s.zone == nil {
		return Expectation{Expect: s.period}
	}
	expect := s.period
	record := stored{storedZone: zoneOf(start.In(s.zone))}
	if s.times != nil {
		due := s.dueAfter(start, minHold)
		if due.IsZero() {
			return Expectation{Expect: ledger.ExpectNever}
		}
		_, spread := cutRandomRanges(s.expression)
		maxDelay := connectWait + spread
		expect = due.Sub(start) + cronLateness + maxDelay
		record.Cron = s.expression
		record.MinHoldMS = minHold.Milliseconds()
		record.MaxDelayMS = maxDelay.Milliseconds()
	}
	text, _ := json.Marshal(record) // strings and numbers cannot fail
	return Expectation{expect, string(text)}
}

// Due returns when the run after last is due, in the schedule's zone, and when it is overdue. Both
// are zero if nothing is expected, or if last states nothing and no usable schedule was kept.
func Due(last ledger.Run) (due, overdue time.Time) {
	if last.KeptExpect <= 0 {
		return time.Time{}, time.Time{}
	}
	overdue = last.Started.Add(last.KeptExpect)
	stated := last.Expect > 0
	var record stored
	err := json.Unmarshal([]byte(last.Schedule), &record)
	switch {
	case err != nil && stated:
		return overdue.UTC(), overdue
	case err != nil:
		return time.Time{}, time.Time{}
	}
	zone, zoneKnown := record.load()
	lateness := cronLateness + time.Duration(record.MaxDelayMS)*time.Millisecond
	switch {
	case record.Cron == "":
		return overdue.In(zone), overdue
	case stated:
		return overdue.Add(-lateness).Round(time.Minute).In(zone), overdue
	}
	times, err := parseCron(record.Cron)
	if err != nil || !zoneKnown {
		return time.Time{}, time.Time{}
	}
	minHold := time.Duration(record.MinHoldMS) * time.Millisecond
	due = Schedule{times: times, zone: zone}.dueAfter(last.Started, max(minHold, clockSkew))
	if due.IsZero() {
		return time.Time{}, time.Time{}
	}
	return due, due.Add(lateness)
}

// Stated returns the value of --expect that is in force after last, without its zone, or "" if there is none.
func Stated(last ledger.Run) string {
	var record stored
	_ = json.Unmarshal([]byte(last.Schedule), &record) // a program's run has only a duration
	switch {
	case last.KeptExpect == ledger.ExpectNever:
		return "never"
	case last.KeptExpect == 0:
		return ""
	case record.Cron != "":
		return record.Cron
	}
	text := last.KeptExpect.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}
