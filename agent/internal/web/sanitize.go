package web

import (
	"strconv"
	"strings"
	"unicode"
)

// sanitize makes text from another peer safe to read: invisible characters and those that
// change the direction of text are shown as their code points. It does not escape HTML;
// the template and the page's script do.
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

func isInvisible(r rune) bool {
	return r != ' ' && !unicode.IsGraphic(r) || r == unicode.ReplacementChar
}
