package text

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxSafeBytes is the most bytes that Safe returns.
const maxSafeBytes = 160

// Safe makes a stranger's text safe to log: it returns at most 160 bytes of s, with a dot
// for each character that cannot be printed, hides text or changes its direction.
func Safe(s string) string {
	if len(s) > maxSafeBytes {
		s = s[:maxSafeBytes]
	}
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return '.'
		}
		return r
	}, s)
}
