package text_test

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/peerhq/peer/cluster/internal/text"
)

func TestQuoteEscapesAndTruncatesTo40Bytes(t *testing.T) {
	for _, tt := range []struct{ in, want string }{
		{"", `""`},
		{"a\nb", `"a\nb"`},
		{strings.Repeat("a", 40), `"` + strings.Repeat("a", 40) + `"`},
		{strings.Repeat("a", 41), `"` + strings.Repeat("a", 40) + `"…`},
		{strings.Repeat("a", 39) + "é", `"` + strings.Repeat("a", 39) + `"…`},
	} {
		if got := text.Quote(tt.in); got != tt.want {
			t.Errorf("Quote(%q) = %s, want %s", tt.in, got, tt.want)
		}
	}
}

func TestAbbreviateCollapsesWhitespaceAndTruncates(t *testing.T) {
	for _, tt := range []struct {
		in   string
		n    int
		want string
	}{
		{" a\n\tb ", 10, "a b"},
		{"abcdef", 6, "abcdef"},
		{"abcdefg", 6, "abc…"},
		{"abéé", 5, "ab…"},
		{"ab", 1, "…"},
	} {
		if got := text.Abbreviate(tt.in, tt.n); got != tt.want {
			t.Errorf("Abbreviate(%q, %d) = %q, want %q", tt.in, tt.n, got, tt.want)
		}
	}
}

func TestUnprintableReturnsIndexOfFirstUnprintableCharacter(t *testing.T) {
	for in, want := range map[string]int{"": -1, "größe": -1, "a b": -1, "a\x1b": 1, "a\xff": 1, "é\u202e": 2, "\ufffd": -1} {
		if got := text.Unprintable(in); got != want {
			t.Errorf("Unprintable(%q) = %d, want %d", in, got, want)
		}
		if !utf8.ValidString(in) && text.Unprintable(in) < 0 {
			t.Errorf("Unprintable(%q) accepted invalid UTF-8", in)
		}
	}
}
