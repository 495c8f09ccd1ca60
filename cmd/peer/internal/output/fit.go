package output

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// A Layout says what a table gives up on a narrow screen.
type Layout struct {
	Minor []string // columns to drop, in this order
	Names []string // columns to shorten afterwards with ShortenName
}

const (
	columnGap = 2
	// minNameWidth has room for a name such as ip-172-31-222-101, an ellipsis and a process ID.
	minNameWidth = 26
)

// Fit returns a copy of t that is at most width characters wide. It drops minor columns, then shortens
// names, and only then cuts the widest of the remaining columns.
func (t *Table) Fit(width int, layout Layout) *Table {
	widths := t.columnWidths()
	excess := func() int {
		total := -columnGap
		for _, w := range widths {
			if w > 0 {
				total += w + columnGap
			}
		}
		return total - width
	}
	for _, name := range layout.Minor {
		if i := slices.Index(t.head, name); i >= 0 && excess() > 0 {
			widths[i] = 0
		}
	}
	for i, name := range t.head {
		if slices.Contains(layout.Names, name) && excess() > 0 {
			widths[i] = max(min(widths[i], minNameWidth), widths[i]-excess())
		}
	}
	for len(widths) > 0 && excess() > 0 && slices.Max(widths) > 1 {
		widths[slices.Index(widths, slices.Max(widths))]--
	}

	fit := func(cells []string) (kept []string) {
		for i, w := range widths {
			switch {
			case w == 0:
			case slices.Contains(layout.Names, t.head[i]):
				kept = append(kept, ShortenName(cells[i], w))
			default:
				kept = append(kept, cutEnd(cells[i], w))
			}
		}
		return kept
	}
	fitted := &Table{head: fit(t.head)}
	for _, r := range t.rows {
		fitted.rows = append(fitted.rows, row{r.style, fit(r.cells)})
	}
	return fitted
}

// columnWidths returns the width of each column. Every row must have a cell in each column.
func (t *Table) columnWidths() []int {
	widths := make([]int, len(t.head))
	for i, name := range t.head {
		widths[i] = utf8.RuneCountInString(name)
		for _, r := range t.rows {
			widths[i] = max(widths[i], utf8.RuneCountInString(r.cells[i]))
		}
	}
	return widths
}

// nameSuffix matches what tables append to a member's name: the mark of this host, or its process.
var nameSuffix = regexp.MustCompile(`( \*|/\d+|/finished)$`)

// ShortenName shortens a name to width characters, and keeps the parts that tell it from others. Those
// are its suffix, the first label of a host name, and both ends of a label that is itself too long.
func ShortenName(name string, width int) string {
	suffix := nameSuffix.FindString(name)
	room := width - len(suffix)
	if utf8.RuneCountInString(name) <= width || room < 2 {
		return cutEnd(name, width)
	}
	name = strings.TrimSuffix(name, suffix)
	first, _, _ := strings.Cut(name, ".")
	label := []rune(first)
	if len(label) < room {
		return cutEnd(name, room) + suffix
	}
	tail := (room - 1) / 2
	return cutEnd(first, room-tail) + string(label[len(label)-tail:]) + suffix
}

// cutEnd shortens text to width characters, the last of which is then an ellipsis.
func cutEnd(text string, width int) string {
	if runes := []rune(text); len(runes) > width {
		return string(runes[:width-1]) + "…"
	}
	return text
}
