//go:build unix

package runner

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// daemonWait is how long after COMMAND's end its output is read for the answer, if a daemon
// that it has started keeps the pipe open.
const daemonWait = 500 * time.Millisecond

// replyCapture is the pipe to which COMMAND writes its output. All of it is passed on, until the last
// writer has ended, and the beginning is kept for the answer.
type replyCapture struct {
	w     *os.File
	dest  io.Writer
	ended chan struct{}

	mu       sync.Mutex
	captured []byte
}

func openReplyCapture(to io.Writer) (*replyCapture, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("open COMMAND's output: %w", err)
	}
	rp := &replyCapture{w: w, dest: to, ended: make(chan struct{})}
	go func() {
		defer close(rp.ended)
		defer r.Close()
		_, _ = io.Copy(rp, r)
	}()
	return rp, nil
}

// Write keeps somewhat more than api.MaxOutput, from which the agent sees that it has to cut.
func (rp *replyCapture) Write(b []byte) (int, error) {
	rp.mu.Lock()
	if len(rp.captured) <= api.MaxOutput {
		rp.captured = append(rp.captured, b...)
	}
	rp.mu.Unlock()
	_, _ = rp.dest.Write(b) // a full disk must not stop COMMAND
	return len(b), nil
}

// close returns the output. It must be called when COMMAND has ended.
func (rp *replyCapture) close() []byte {
	rp.w.Close()
	select {
	case <-rp.ended:
	case <-time.After(daemonWait):
	}
	rp.mu.Lock()
	defer rp.mu.Unlock()
	return rp.captured
}
