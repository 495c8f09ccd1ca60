package output

import (
	"bytes"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A blockedWriter blocks until free is closed. It then accepts writes, or fails with err.
type blockedWriter struct {
	free chan struct{}
	err  error
	got  bytes.Buffer
}

func (r *blockedWriter) Write(p []byte) (int, error) {
	<-r.free
	if r.err != nil {
		return 0, r.err
	}
	return r.got.Write(p)
}

func TestLogWriterNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &blockedWriter{free: make(chan struct{})}
		w := NewLogWriter(r)
		line := []byte("line 0\n")
		for i := range maxLogLines + 10 {
			line = fmt.Appendf(line[:0], "line %d\n", i) // the caller may reuse its buffer
			if n, err := w.Write(line); n != len(line) || err != nil {
				t.Fatal(n, err)
			}
			if i == 0 {
				synctest.Wait()
			}
		}
		if n := w.dropped.Load(); n != 9 {
			t.Errorf("dropped %d lines, want 9", n)
		}
		start := time.Now()
		w.Close()
		if took := time.Since(start); took != logCloseTimeout {
			t.Errorf("close took %v with a reader that stalls, want %v", took, logCloseTimeout)
		}
		close(r.free)
		synctest.Wait()
		if got := r.got.String(); !strings.HasPrefix(got, "line 0\nline 1\n") || strings.Count(got, "\n") != maxLogLines+1 {
			t.Errorf("%d lines came through, the first %.40q, want %d lines from line 0", strings.Count(got, "\n"), got, maxLogLines+1)
		}
	})
}

func TestLogWriterIsBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &blockedWriter{free: make(chan struct{})}
		w := NewLogWriter(r)
		big := bytes.Repeat([]byte("x"), maxLogBytes/4)
		for range 6 {
			w.Write(big) //nolint:errcheck // it never fails
		}
		if n := w.dropped.Load(); n != 2 {
			t.Errorf("dropped %d of 6 lines that each fill a quarter of the buffer, want 2", n)
		}
		close(r.free)
		synctest.Wait()
		w.Write([]byte("there is room again")) //nolint:errcheck // it never fails
		w.Close()
		if !strings.HasSuffix(r.got.String(), "there is room again") {
			t.Error("a line written after the buffer drained was dropped")
		}
	})
}

func TestLogWriterWithoutAReaderDropsLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &blockedWriter{free: make(chan struct{}), err: syscall.EPIPE}
		close(r.free)
		w := NewLogWriter(r)
		for range 3 {
			w.Write([]byte("x\n")) //nolint:errcheck // it never fails
		}
		w.Close()
		if n := w.dropped.Load(); n != 3 {
			t.Errorf("dropped %d lines, want 3", n)
		}
	})
}
