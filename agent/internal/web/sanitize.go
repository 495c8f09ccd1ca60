package web

import (
	"strconv"
	"strings"
	"unicode"
)

// sanitize makes untrusted text safe to read: invisible characters and bidirectional controls
// are shown as their code points. It does not escape HTML; the template and the page's script do
// that.
func sanitize(s string) string {
	if strings.IndexFunc(s, isInvisible) < 0 {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if isInvisible(r) {
			b.WriteString(`\u{` + strconv.FormatInt(int64(r), 16) + `}`)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// isInvisible reports whether r is not a graphic character, or stands for invalid UTF-8.
func isInvisible(r rune) bool {
	nonGraphic := r != ' ' && !unicode.IsGraphic(r)
	return nonGraphic || r == unicode.ReplacementChar
}
