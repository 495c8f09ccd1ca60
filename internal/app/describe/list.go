package describe

import (
	"fmt"
	"strings"
)

// maxNamed is how many items of a list are named, so that a message with several lists
// fits two lines of a terminal.
const maxNamed = 3

// ShortList joins the first maxNamed items and counts the others: "a, b, c and 7 more".
func ShortList(items []string) string { return ShortListSep(items, ", ", " and ") }

// ShortListSep is like ShortList with other separators, for items that contain commas.
func ShortListSep(items []string, comma, and string) string {
	out := strings.Join(items[:min(maxNamed, len(items))], comma)
	if more := len(items) - maxNamed; more > 0 {
		out += fmt.Sprintf("%s%d more", and, more)
	}
	return out
}
