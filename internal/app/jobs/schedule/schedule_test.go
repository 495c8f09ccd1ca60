package schedule

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestScheduleDeterminesTimeUntilJobIsOverdue(t *testing.T) {
	for name, tt := range map[string]struct{ expect, start, want string }{
		"a duration":                {"26h", "2026-03-06T03:00:00Z", "26h0m0s"},
		"days":                      {"7d", "2026-03-06T03:00:00Z", "168h0m0s"},
		"days and hours":            {"1.5d2h", "2026-03-06T03:00:00Z", "38h0m0s"},
		"an oversized step":         {"CRON_TZ='UTC' */60 * * * *", "2026-03-06T03:00:00Z", "1h7m0s"},
		"both days, as in cron":     {"TZ=UTC 0 3 */2 * 1-5", "2026-03-06T03:00:00Z", "72h7m0s"},
		"another scheduler's step":  {"TZ=UTC 0/20 * ? * *", "2026-03-06T03:00:00Z", "27m0s"},
		"another scheduler's range": {"TZ=UTC 0 22-2 * * *", "2026-03-06T23:00:00Z", "1h7m0s"},
		"never":                     {"never", "2026-03-06T03:00:00Z", "-1ms"},
		"on Friday morning":         {"TZ=UTC 0 8-17 * * 1-5", "2026-03-06T08:00:00Z", "1h7m0s"},
		"over the weekend":          {"TZ=UTC 0 8-17 * * 1-5", "2026-03-06T17:00:00Z", "63h7m0s"},
		"Sunday is 7 too":           {"TZ=UTC 0 3 * * 7", "2026-03-06T03:00:00Z", "48h7m0s"},
		"either day, as in cron":    {"TZ=UTC 0 3 7 * 1", "2026-03-06T03:00:00Z", "24h7m0s"},
		"by hand, just before":      {"TZ=UTC @daily", "2026-03-06T23:55:00Z", "24h12m0s"},
		"a short night":             {"TZ=Europe/Berlin 0 4 * * *", "2026-03-28T04:00:00+01:00", "23h7m0s"},
		"a skipped hour":            {"TZ=Europe/Berlin 30 2 * * *", "2026-03-28T02:30:00+01:00", "47h7m0s"},
		"before a repeated hour":    {"TZ=Europe/Berlin 30 2 * * *", "2026-10-24T02:30:00+02:00", "25h7m0s"},
		"the same in the west":      {"TZ=America/New_York 30 1 * * *", "2026-10-31T01:30:00-04:00", "25h7m0s"},
		"in a repeated hour":        {"TZ=Europe/Berlin 30 2 * * *", "2026-10-25T02:30:00+02:00", "25h7m0s"},
		"kept into a repeated hour": {"TZ=Europe/Berlin 55 2 * * *", "2026-10-25T02:55:00+02:00", "25h7m0s"},
	} {
		schedule, err := Parse(tt.expect)
		if err != nil {
			t.Fatalf("%s: Parse failed: %v", name, err)
		}
		start, _ := time.Parse(time.RFC3339, tt.start)
		if got := schedule.Expectation(start, 10*time.Minute, 2*time.Minute).Expect.String(); got != tt.want {
			t.Errorf("%s: time until the job is overdue = %s, want %s", name, got, tt.want)
		}
	}
}

func TestParseRejectsInvalidSchedules(t *testing.T) {
	for text, want := range map[string]string{
		"": "such as 26h", "1w": "such as 26h", "0 3 * *": "such as 26h", "0 25 * * *": "25", "@every 1h": "such as 26h",
		"0": "1s or more", "-1ms": "1s or more", "0d": "1s or more", "999999d": "such as 26h", "CRON_TZ=Mars @daily": "Europe/Berlin",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Parse(%q) = %v, want an error containing %q", text, err, want)
		}
	}
}
