package linepipe

import (
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// writeRecorder records each call of Write.
type writeRecorder struct{ calls []string }

func (w *writeRecorder) Write(b []byte) (int, error) {
	w.calls = append(w.calls, string(b))
	return len(b), nil
}

func TestCopyLinesSplitsAtNewlinesAndAtTheLengthLimit(t *testing.T) {
	full := strings.Repeat("x", maxLine)
	for name, c := range map[string]struct {
		text string
		want []string
	}{
		"nothing":          {"", nil},
		"lines":            {"a\n\nb\r\n", []string{"a", "", "b\r"}},
		"no last newline":  {"a\nb", []string{"a", "b"}},
		"the longest line": {full + "\na\n", []string{full, "a"}},
		"a longer line":    {full + full + "y\n", []string{full, full, "y"}},
		"a wide character": {full[1:] + "€\n", []string{full[1:], "€"}},
	} {
		var got writeRecorder
		copyLines(&got, "n/1: ", iotest.HalfReader(strings.NewReader(c.text)))
		for i, line := range c.want {
			c.want[i] = "n/1: " + line + "\n"
		}
		if !slices.Equal(got.calls, c.want) {
			t.Errorf("%s: writes = %.20q, want %.20q", name, got.calls, c.want)
		}
	}
}
