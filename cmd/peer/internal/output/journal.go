package output

import (
	"bytes"
	"io"

	"github.com/hashicorp/go-hclog"
)

// JournalWriter writes to systemd's journal. Each line begins with its priority, such as <4>, which
// the journal removes from the text; see sd-daemon(3).
type JournalWriter struct {
	Out   io.Writer
	Level hclog.Level // the level of plain writes, which do not come from a logger
}

// Write writes the lines in p at j.Level.
func (j JournalWriter) Write(p []byte) (int, error) { return j.LevelWrite(j.Level, p) }

// LevelWrite writes the lines in p at level, in one write.
func (j JournalWriter) LevelWrite(level hclog.Level, p []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(p) {
		out = append(out, priority(level)...)
		out = append(out, line...)
	}
	if _, err := j.Out.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// priority returns the prefix with the syslog priority of level.
func priority(level hclog.Level) string {
	switch level {
	case hclog.Error:
		return "<3>"
	case hclog.Warn:
		return "<4>"
	case hclog.Debug, hclog.Trace:
		return "<7>"
	default:
		return "<6>"
	}
}
