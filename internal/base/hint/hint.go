// Package hint builds the commands that messages suggest. The names in them may come from another
// user, so they are quoted: pasting a command passes each name as one argument, and runs no part
// of it.
package hint

import (
	"fmt"
	"runtime"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxName is more than the length of any valid name. It keeps a message short when the name comes
// from an invalid request.
const maxName = 1024

// placeholder replaces a name that cannot be shown exactly. A shortened name could refer to
// something else.
const placeholder = "NAME"

// Command returns a command line in backticks, for use in a message. The line itself contains no
// backtick, so a name cannot make it appear to end early.
//
// In template, the word %s stands for an argument and %v for the value of a flag. Each is replaced
// by the next of names. Flags must come before the first %s, because "--" is inserted before an
// argument that starts with a dash.
func Command(template string, names ...string) string {
	return "`" + Line(template, names...) + "`"
}

// Line is like Command, but leaves out the backticks.
func Line(template string, names ...string) string {
	quote := quoteUnix
	if runtime.GOOS == "windows" {
		quote = quoteWindows
	}
	var words []string
	flagsEnded := false
	for word := range strings.FieldsSeq(template) {
		takesName := word == "%s" || word == "%v"
		if !takesName || len(names) == 0 {
			words = append(words, word)
			continue
		}
		name := names[0]
		names = names[1:]
		if len(name) > maxName {
			name = placeholder
		}
		if word == "%s" && strings.HasPrefix(name, "-") && !flagsEnded {
			words = append(words, "--")
			flagsEnded = true
		}
		words = append(words, quote(name))
	}
	return strings.Join(words, " ")
}

// quoteUnix returns name as one word for a POSIX shell.
func quoteUnix(name string) string {
	switch {
	case isPlain(name, "-_./:@+,=") && name[0] != '=': // zsh expands a leading =
		return name
	case strings.Contains(name, "\x00"), strings.HasSuffix(name, "\n"): // $(…) would drop these
		return placeholder
	case strings.ContainsFunc(name, needsEscape), strings.Contains(name, "  "): // messages collapse spaces
		return `"$(printf '` + escapeOctal(name) + `')"`
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// needsEscape reports whether single quotes are not enough for r. A backtick would seem to end the
// command, fish interprets a backslash even in quotes, and unprintable characters cannot be copied.
func needsEscape(r rune) bool {
	return r == '`' || r == '\\' || r == utf8.RuneError || !unicode.IsPrint(r)
}

// escapeOctal returns a format for printf(1) that prints name.
func escapeOctal(name string) string {
	var b strings.Builder
	for _, c := range []byte(name) {
		if c < utf8.RuneSelf && isPlain(string(c), "_./:") {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, `\%03o`, c)
		}
	}
	return b.String()
}

// quoteWindows returns name as one word for both cmd.exe and PowerShell. The two shells have no
// escape character in common, so a name that needs one is left out.
func quoteWindows(name string) string {
	switch {
	case isPlain(name, `-_./:+=\~`):
		return name
	case isPlain(name, `-_./:+=\~ @,'#()[]`) && !strings.HasSuffix(name, `\`):
		return `"` + name + `"`
	}
	return placeholder
}

// isPlain reports whether name is not empty and has only letters, digits and the given punctuation.
func isPlain(name, punctuation string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(punctuation, r)
	})
}
