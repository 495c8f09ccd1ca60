//go:build unix

package guard

import (
	"fmt"
	"os"
	"time"
)

// stderrFlushTimeout is how long an exiting guard waits for each message to be written.
const stderrFlushTimeout = 250 * time.Millisecond

// stderrWriter writes the guard's own lines to standard error. Each is
// written by its own goroutine, so that a blocked reader of standard error delays no signal.
type stderrWriter struct {
	pending   []chan struct{}
	announced []int // the sessions that announceStop has mentioned
}

func (w *stderrWriter) print(text string) {
	written := make(chan struct{})
	w.pending = append(w.pending, written)
	go func() { // if the write blocks, this ends with the process
		defer close(written)
		fmt.Fprintln(os.Stderr, "peer: "+text)
	}()
}

// flush waits for the pending writes, at most stderrFlushTimeout for each.
func (w *stderrWriter) flush() {
	for _, written := range w.pending {
		select {
		case <-written:
		case <-time.After(stderrFlushTimeout):
		}
	}
	w.pending = nil
}
