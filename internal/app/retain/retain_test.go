package retain

import (
	"testing"
	"unicode"
)

func TestFairlyKeepsNewestItemsOfEachGroup(t *testing.T) {
	for items, want := range map[string]string{
		"":          "",
		"aB":        "aB",
		"abcdefg":   "cdefg",
		"aBcdefgh":  "Befgh",
		"ABCDefghi": "CDghi",
	} {
		if got := string(Fairly([]rune(items), 5, unicode.IsUpper)); got != want {
			t.Errorf("Fairly(%q) = %q, want %q", items, got, want)
		}
	}
}
