package output

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A gatedWriter blocks until open is closed.
type gatedWriter struct {
	open chan struct{}
	text strings.Builder
}

func (w *gatedWriter) Write(p []byte) (int, error) {
	<-w.open
	return w.text.Write(p)
}

func TestQueueDropsOldestLinesWhileTheWriterIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &gatedWriter{open: make(chan struct{})}
		q := NewQueue(w, "elect")
		began := time.Now()
		var want strings.Builder
		want.WriteString("0\npeer elect: 3 lines were dropped, because standard error was blocked\n")
		for i := range 1 + 3 + maxQueued {
			fmt.Fprintln(q, i)
			if i > 3 {
				fmt.Fprintln(&want, i)
			}
		}
		q.Flush()
		if took := time.Since(began); took != writeTimeout+flushTimeout {
			t.Errorf("writing and flushing to a blocked writer took %v, want %v", took, writeTimeout+flushTimeout)
		}

		close(w.open)
		q.Flush()
		fmt.Fprintln(q, "at once")
		if got := w.text.String(); got != want.String()+"at once\n" {
			t.Errorf("output = %q, want %q and the last line", got, &want)
		}
	})
}
