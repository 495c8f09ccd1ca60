package output

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/hashicorp/go-hclog"
	"github.com/mattn/go-isatty"
)

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	if logWriter, ok := w.(*LogWriter); ok {
		w = logWriter.out
	}
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	c, err := f.SyscallConn() // not Fd, which sets the descriptor to blocking mode
	if err != nil {
		return false
	}
	terminal := false
	err = c.Control(func(fd uintptr) { terminal = isatty.IsTerminal(fd) })
	return err == nil && terminal
}

// The styles of a line, as ANSI escape sequences.
const (
	Plain    = ""
	Bad      = "\x1b[31m"
	Warn     = "\x1b[33m"
	Good     = "\x1b[32m"
	Faint    = "\x1b[2m"
	Strong   = "\x1b[1m"
	styleEnd = "\x1b[0m"
)

// isHidden reports whether r is a control character, an invisible character or U+FFFD. U+FFFD
// stands for an invalid UTF-8 byte, which a terminal may take for a control character.
func isHidden(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Cf, r) || r == unicode.ReplacementChar
}

// Sanitize removes control characters from s, except newline and tab. Text from other hosts
// must not control the terminal.
func Sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if isHidden(r) && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, s)
}

// escapeJSON is the counterpart of Sanitize for JSON: it writes hidden characters as \uXXXX, which
// keeps the decoded value. Bytes below a space are left alone: in valid JSON they occur only as
// whitespace between tokens.
func escapeJSON(b []byte) []byte {
	out := make([]byte, 0, len(b))
	for _, r := range string(b) {
		if r < ' ' || !isHidden(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

// jsonWriter applies escapeJSON to each write, which must be whole lines of JSON.
type jsonWriter struct{ out io.Writer }

func (w jsonWriter) Write(b []byte) (int, error) {
	if _, err := w.out.Write(escapeJSON(b)); err != nil {
		return 0, err
	}
	return len(b), nil
}

// LevelWrite implements hclog.LevelWriter. It passes the level on if the underlying writer is a
// JournalWriter.
func (w jsonWriter) LevelWrite(level hclog.Level, b []byte) (int, error) {
	if j, ok := w.out.(JournalWriter); ok {
		j.Level = level
		w.out = j
	}
	return w.Write(b)
}

// Cell returns s as a cell of a table: sanitized, in one line, without tabs, and "-" if it is
// empty.
func Cell(s string) string {
	s = strings.Join(strings.Fields(Sanitize(s)), " ")
	if s == "" {
		return "-"
	}
	return s
}
