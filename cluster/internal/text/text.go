// Package text formats untrusted text for errors and logs: quoted, short and on one line.
package text

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxQuotedBytes is the length at which Quote cuts off its input.
const maxQuotedBytes = 40

// Quote returns s as a quoted string, cut off after 40 bytes with "…".
func Quote(s string) string {
	if len(s) <= maxQuotedBytes {
		return fmt.Sprintf("%q", s)
	}
	return fmt.Sprintf("%q…", truncate(s, maxQuotedBytes))
}

// Abbreviate returns s on one line of at most n bytes. A longer line is cut off with "…".
func Abbreviate(s string, n int) string {
	s = strings.Join(strings.Fields(s), " ")
	if len(s) <= n {
		return s
	}
	return truncate(s, max(n-len("…"), 0)) + "…"
}

// truncate returns at most the first n bytes of s, without splitting a character. s must be longer
// than n.
func truncate(s string, n int) string {
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// Unprintable returns the index of the first byte in s that is not part of a printable
// UTF-8 character, -1 if there is none.
func Unprintable(s string) int {
	for i, r := range s {
		if r == utf8.RuneError {
			if _, n := utf8.DecodeRuneInString(s[i:]); n <= 1 {
				return i
			}
		}
		if !unicode.IsPrint(r) {
			return i
		}
	}
	return -1
}

// IsAlphanumeric reports whether r is an ASCII letter or digit.
func IsAlphanumeric(r rune) bool {
	lower := 'a' <= r && r <= 'z'
	upper := 'A' <= r && r <= 'Z'
	digit := '0' <= r && r <= '9'
	return lower || upper || digit
}

// Explained is an error in two parts: what happened, in a few words, and its likely reason or fix.
type Explained struct{ What, Why string }

func (e *Explained) Error() string { return e.What + ": " + e.Why }

// Brief returns the short form of the error, without the reason.
func (e *Explained) Brief() string { return e.What }

// NameUnprintable describes the first unprintable character of s and its offset, because the user
// cannot see it. s must contain such a character.
func NameUnprintable(s string) string {
	i := Unprintable(s)
	r, _ := utf8.DecodeRuneInString(s[i:])
	if r == utf8.RuneError {
		return fmt.Sprintf("the byte %#02x at byte %d", s[i], i)
	}
	return fmt.Sprintf("the character %U at byte %d", r, i)
}
