//go:build unix

package watch

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// daemonWait is how long COMMAND's output is still read after COMMAND has ended, in case a daemon
// that it started keeps the pipe open.
const daemonWait = 500 * time.Millisecond

// A replyCapture captures COMMAND's output for `peer watch --reply`. It copies all output to dest
// until the last writer has closed the pipe, and keeps the beginning as the reply to the event's
// sender.
type replyCapture struct {
	w     *os.File // the write end of the pipe, for COMMAND
	dest  io.Writer
	ended chan struct{} // closed when the copying has finished

	mu       sync.Mutex
	captured []byte
}

func openReplyCapture(dest io.Writer) (*replyCapture, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open COMMAND's output: %w", err)
	}
	c := &replyCapture{w: w, dest: dest, ended: make(chan struct{})}
	go func() {
		defer close(c.ended)
		defer r.Close()
		_, _ = io.Copy(c, r)
	}()
	return c, nil
}

// Write captures slightly more than api.MaxOutput, so that the agent notices that it must truncate
// the reply.
func (c *replyCapture) Write(b []byte) (int, error) {
	c.mu.Lock()
	if len(c.captured) <= api.MaxOutput {
		c.captured = append(c.captured, b...)
	}
	c.mu.Unlock()
	_, _ = c.dest.Write(b) // a full disk must not stop COMMAND
	return len(b), nil
}

// close returns the captured output. It must be called after COMMAND has ended.
func (c *replyCapture) close() []byte {
	c.w.Close()
	select {
	case <-c.ended:
	case <-time.After(daemonWait):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.captured
}
