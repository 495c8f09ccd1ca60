package duration

import (
	"testing"
	"time"
)

func TestParseAcceptsDays(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "1.5s": 1500 * time.Millisecond, "1d": 24 * time.Hour, "1d12h": 36 * time.Hour, ".5d": 12 * time.Hour, "-2d": -48 * time.Hour,
	} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("Parse(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "7", "7days", "1.2.3d", "1d 2h", "999999d"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("Parse(%q) = %v, want an error", text, got)
		}
	}
}
