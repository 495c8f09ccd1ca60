package text

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxSafeBytes bounds the length of the result of Safe.
const maxSafeBytes = 160

// Safe makes untrusted text safe to log. It returns at most 160 bytes of s, with a dot in place
// of each character that cannot be printed, hides text or changes its direction.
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
