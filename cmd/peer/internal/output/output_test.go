package output

import (
	"testing"
	"time"
)

func TestFormatDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", 820 * time.Millisecond: "820ms", 2500 * time.Millisecond: "2.5s", 42 * time.Second: "42s",
		5*time.Minute + 12*time.Second: "5m12s", 3*time.Hour + 59*time.Second: "3h0m", 76 * time.Hour: "3d4h", -time.Minute: "-1m0s",
	} {
		if got := FormatDuration(d); got != want {
			t.Errorf("FormatDuration(%v) = %s, want %s", d, got, want)
		}
	}
}

func TestTerminalTextAndTableCellsAreSanitized(t *testing.T) {
	for in, want := range map[string]string{
		"a\x1b[31mb\x07": "a[31mb", "a\u202eb": "ab", "a\xffb": "ab", "a\tb": "a\tb", "ü": "ü", "\u009b1m": "1m",
	} {
		if got := Sanitize(in); got != want {
			t.Errorf("Sanitize(%q) = %q, want %q", in, got, want)
		}
	}
	if got := Cell(" a\n\tb "); got != "a b" {
		t.Errorf("Cell of text with whitespace = %q, want \"a b\"", got)
	}
	if got := Cell("\x07"); got != "-" {
		t.Errorf("Cell of a control character = %q, want \"-\"", got)
	}
}
