//go:build unix

package guard

import (
	"fmt"
	"os"
	"time"
)

// messageWait is how long an exiting guard waits for each message to be written.
const messageWait = 250 * time.Millisecond

// messages writes the guard's own lines to standard error; there are at most two. Each is
// written by its own goroutine, so that a blocked reader of standard error delays no signal.
type messages struct{ pending []chan struct{} }

func (m *messages) print(text string) {
	written := make(chan struct{})
	m.pending = append(m.pending, written)
	go func() { // if the write blocks, this ends with the process
		defer close(written)
		fmt.Fprintln(os.Stderr, "peer: "+text)
	}()
}

// flush waits for the pending writes, at most messageWait for each.
func (m *messages) flush() {
	for _, written := range m.pending {
		select {
		case <-written:
		case <-time.After(messageWait):
		}
	}
	m.pending = nil
}
