package schedule

import (
	"strings"
	"testing"
	"time"
)

func TestStartsAtFollowsDebiansCronWhenTheClocksChange(t *testing.T) {
	berlin, err := LoadZone("Europe/Berlin")
	if err != nil {
		t.Skip(err)
	}
	spring := time.Date(2027, 3, 28, 0, 0, 0, 0, time.UTC)  // 01:00 CET; 02:00 becomes 03:00
	autumn := time.Date(2027, 10, 31, 0, 0, 0, 0, time.UTC) // 02:00 CEST; 03:00 becomes 02:00
	for _, c := range []struct {
		expression string
		from       time.Time
		want       string
	}{
		{"30 2 * * *", spring, "03:00 CEST"},
		{"30 2 * * *", autumn, "02:30 CEST"},
		{"0 2,3 * * *", spring, "03:00 CEST"},
		{"15 * * * *", spring, "01:15 CET, 03:15 CEST"},
		{"15 * * * *", autumn, "02:15 CEST, 02:15 CET"},
		{"*/30 2 * * *", spring, ""},
		{"@hourly", spring, "01:00 CET, 03:00 CEST"},
		{"0 0 31 2 *", spring, ""},
	} {
		s, err := berlin.ParseCrontab(strings.Fields(c.expression))
		if err != nil {
			t.Fatal(err)
		}
		var starts []string
		for minute := c.from; minute.Sub(c.from) < 2*time.Hour; minute = minute.Add(time.Minute) {
			if !s.StartsAt(minute) {
				continue
			}
			starts = append(starts, minute.In(s.zone).Format("15:04 MST"))
			if o, _ := s.OccurrenceAt(minute); !o.Time.Equal(minute) {
				t.Errorf("%q: the start at %v counts for %v, want that same time", c.expression, minute, o.Time)
			}
		}
		if got := strings.Join(starts, ", "); got != c.want {
			t.Errorf("%q from %v starts at %q, want %q", c.expression, c.from, got, c.want)
		}
	}
}
