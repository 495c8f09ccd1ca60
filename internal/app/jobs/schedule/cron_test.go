package schedule

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// generateField returns a field and the values that it selects in cron. It builds both from the same
// random choices, so the test shares no parsing with the code.
func generateField(r *rand.Rand, low, high int, name func(int) string) (string, map[int]bool) {
	spell := func(v int) string {
		if name != nil && r.IntN(3) == 0 && name(v) != "" {
			return name(v)[:3]
		}
		return fmt.Sprintf("%0*d", r.IntN(3), v)
	}
	var items []string
	selected := map[int]bool{}
	for i := range 1 + r.IntN(3) {
		from, to, step := low+r.IntN(high-low+1), low+r.IntN(high-low+1), 1
		if i == 0 { // later ranges may run backwards, and then select nothing
			from, to = min(from, to), max(from, to)
		}
		item := spell(from) + "-" + spell(to)
		switch r.IntN(3) {
		case 0:
			item, from, to = "*", low, high
		case 1:
			item, to = spell(from), from
		}
		if strings.ContainsAny(item, "*-") && r.IntN(3) > 0 {
			step = 1 + r.IntN(1+r.IntN(2*high))
			item += fmt.Sprint("/", step)
		}
		items = append(items, item)
		for v := from; v <= to; v++ {
			selected[v] = selected[v] || (v-from)%step == 0
		}
	}
	text := strings.Join(items, ",")
	if r.IntN(20) == 0 {
		text += "#2,3" // cron ignores it
	}
	return text, selected
}

func TestGeneratedExpressionsFollowCron(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	weekdayNames := []string{"sun", "MON", "Tue", "wed", "thu", "fri", "sat", ""}
	for range 5000 {
		minute, minutes := generateField(r, 0, 59, nil)
		hour, hours := generateField(r, 0, 23, nil)
		day, days := generateField(r, 1, 31, nil)
		month, months := generateField(r, 1, 12, func(v int) string { return time.Month(v).String() })
		weekday, weekdays := generateField(r, 0, 7, func(v int) string { return weekdayNames[v] })
		runsOn := func(t time.Time) bool {
			onWeekday := weekdays[int(t.Weekday())] || weekdays[int(t.Weekday())+7]
			if day[0] == '*' || weekday[0] == '*' {
				return days[t.Day()] && onWeekday
			}
			return days[t.Day()] || onWeekday
		}
		next := func(t time.Time) time.Time {
			for t = t.Add(time.Minute); t.Year() < 2400; {
				switch {
				case !months[int(t.Month())] || !runsOn(t):
					t = t.Truncate(24 * time.Hour).Add(24 * time.Hour)
				case hours[t.Hour()] && minutes[t.Minute()]:
					return t
				default:
					t = t.Add(time.Minute)
				}
			}
			return time.Time{}
		}
		text := strings.Join([]string{"CRON_TZ=UTC", minute, hour, day, month, weekday}, " ")
		s, err := Parse(text)
		if err != nil {
			t.Fatalf("Parse(%q) failed: %v", text, err)
		}
		for range 5 {
			start := time.Date(2026, 1, 1, 0, r.IntN(4*365*24*60), 0, 0, time.UTC)
			if got, want := s.next(start), next(start); !got.Equal(want) {
				t.Fatalf("%q: next(%v) = %v, want %v", text, start, got, want)
			}
		}
	}
}
