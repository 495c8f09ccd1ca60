package schedule

import (
	"testing"
	"time"

	"github.com/peerhq/peer/internal/ledger"
)

func TestJobWithARandomRangeIsOverdueOnlyAfterItsLastValue(t *testing.T) {
	started := time.Date(2030, 1, 15, 3, 40, 0, 0, time.UTC)
	for expression, want := range map[string]string{
		"0 3 * * *":          "Jan 16 03:00, Jan 16 03:05",
		"0~30 3 * * *":       "Jan 16 03:00, Jan 16 03:35",
		"~30 3 * * *":        "Jan 16 03:00, Jan 16 03:35",
		"10~ 3 * * *":        "Jan 16 03:10, Jan 16 04:04",
		"0~10,45~50 3 * * *": "Jan 15 03:45, Jan 15 04:00",
		"0~30 1~4 * * *":     "Jan 16 01:00, Jan 16 04:35",
	} {
		s, err := Parse("CRON_TZ=UTC " + expression)
		if err != nil {
			t.Fatalf("Parse(%q) = %v", expression, err)
		}
		e := s.Expectation(started, 0, 0)
		// A run by hand states nothing, and inherits the schedule.
		for _, stated := range []time.Duration{e.Expect, 0} {
			due, overdue := Due(ledger.Run{Started: started, Expect: stated, KeptExpect: e.Expect, Schedule: e.Schedule})
			const layout = "Jan 2 15:04"
			if got := due.Format(layout) + ", " + overdue.UTC().Format(layout); got != want {
				t.Errorf("%q is due and overdue at %s, want %s", expression, got, want)
			}
		}
	}
}
