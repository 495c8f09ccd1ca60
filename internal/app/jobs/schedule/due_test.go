package schedule

import (
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/ledger"
)

func TestDueReturnsNextScheduledRunInItsTimeZone(t *testing.T) {
	const office = "CRON_TZ=Europe/Berlin 0 8-17 * * 1-5"
	friday := time.Date(2026, 3, 27, 7, 0, 0, 0, time.UTC) // summer time begins on Sunday
	for name, tt := range map[string]struct {
		later      time.Duration // delay until a second run without --expect; 0 for none
		zone, want string
	}{
		"stated":                {0, "Europe/Berlin", "Fri 09:00 Europe/Berlin"},
		"by hand":               {20 * time.Minute, "Europe/Berlin", "Fri 09:00 Europe/Berlin"},
		"the flag was removed":  {9 * time.Hour, "Europe/Berlin", "Mon 08:00 Europe/Berlin"},
		"Redis's clock is slow": {9*time.Hour - time.Second, "Europe/Berlin", "Mon 08:00 Europe/Berlin"},
		"stated, unknown zone":  {0, "Mars", "Fri 09:00 UTC+01:00"},
		"stated, misnamed zone": {0, "Etc/UTC", "Fri 09:00 UTC+01:00"},
		"kept, unknown zone":    {time.Hour, "Mars", ""},
	} {
		s, err := Parse(office)
		if err != nil {
			t.Fatal(err)
		}
		e := s.Expectation(friday, 0, 2*time.Minute)
		run := ledger.Run{Started: friday.Add(tt.later), KeptExpect: e.Expect, Schedule: strings.Replace(e.Schedule, "Europe/Berlin", tt.zone, 1)}
		if tt.later == 0 {
			run.Expect = e.Expect
		}
		due, overdue := Due(run)
		if due.IsZero() && tt.want == "" {
			continue
		}
		if got := due.Format("Mon 15:04 ") + due.Location().String(); got != tt.want || overdue.Sub(due) != 7*time.Minute {
			t.Errorf("%s: Due() = %s, %v, want %s and overdue 7m later", name, got, overdue, tt.want)
		}
	}
}

// This format is already stored in users' histories, so Due must keep reading it.
func TestDueTimeIsReadFromStorageFormatVersion3(t *testing.T) {
	const text = `{"cron":"0 * * * *","at_least_ms":5400000,"connect_wait_ms":60000,"zone":"Asia/Tokyo","offset":32400,"at":1774594800}`
	_, overdue := Due(ledger.Run{Started: time.Unix(1774594800, 0), KeptExpect: time.Hour, Schedule: text})
	if got := overdue.Format(time.RFC3339); got != "2026-03-27T18:06:00+09:00" {
		t.Errorf("overdue time = %s, want 2026-03-27T18:06:00+09:00", got)
	}
}
