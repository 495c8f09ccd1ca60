//go:build unix

package elect

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// writeRecorder records each call of Write.
type writeRecorder struct {
	calls   []string
	blocked chan struct{} // if set, Write waits until it is closed
}

func (w *writeRecorder) Write(b []byte) (int, error) {
	if w.blocked != nil {
		<-w.blocked
	}
	w.calls = append(w.calls, string(b))
	return len(b), nil
}

// flush returns and loses no output, even if the writer blocks for longer than a closed pipe is read, and a
// stray process keeps the pipe open.
func TestFlushOfPrefixedOutputReturnsAndLosesNoLines(t *testing.T) {
	t.Parallel()
	got := &writeRecorder{blocked: make(chan struct{})}
	out := (&prefixer{stdout: got, stderr: &writeRecorder{}}).newOutput("n")
	stdout, _, err := out.open()
	if err != nil {
		t.Fatal(err)
	}
	stray, err := syscall.Dup(int(stdout.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(stray)
	const lines = 1500 // more than one read, and less than a pipe holds
	if _, err := stdout.WriteString(strings.Repeat("line\n", lines) + "last"); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(600*time.Millisecond, func() { close(got.blocked) })
	out.flush(t.Context())
	if len(got.calls) != lines+1 || got.calls[lines] != "n: last\n" {
		t.Errorf("output after flush has %d lines, want %d plus the line \"n: last\"", len(got.calls), lines)
	}
}
