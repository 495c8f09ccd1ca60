package output

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// maxQueued is the capacity of a Queue in lines. It allows a few lines for each of the up to
	// 256 child processes of `peer elect --shards`.
	maxQueued = 1024
	// writeTimeout is how long Write waits for its line to be written. A working reader needs far less.
	writeTimeout = 100 * time.Millisecond
	// flushTimeout is how long Flush waits for the queued lines to be written.
	flushTimeout = 2 * time.Second
)

// A Queue buffers messages for stderr, so that a blocked reader cannot block a process that
// supervises a child. Unlike LogWriter, Write waits briefly until its line is written. So, as long
// as the reader keeps up, a message appears before the output of a child that starts afterwards. A
// full queue drops its oldest lines, and writes a line that says how many were dropped. Each Write
// must be whole lines.
type Queue struct {
	out         io.Writer
	commandName string

	mu      sync.Mutex
	lines   []string
	dropped int           // the number of lines dropped before lines[0]
	idle    chan struct{} // closed when the writer goroutine exits; nil while none runs
	blocked bool          // a Write timed out; Writes skip waiting until the queue drains
}

// NewQueue returns a queue for the named command. It runs a goroutine only while lines are queued.
func NewQueue(to io.Writer, name string) *Queue { return &Queue{out: to, commandName: name} }

// Write queues p. It never returns an error.
func (q *Queue) Write(p []byte) (int, error) {
	idle, blocked := q.add(string(p))
	if !blocked && !closedWithin(idle, writeTimeout) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.blocked = q.idle != nil
	}
	return len(p), nil
}

// Flush waits until all lines are written, but at most for flushTimeout.
func (q *Queue) Flush() {
	q.mu.Lock()
	idle := q.idle
	q.mu.Unlock()
	if idle != nil {
		closedWithin(idle, flushTimeout)
	}
}

func (q *Queue) add(line string) (idle <-chan struct{}, blocked bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) == maxQueued {
		q.lines = q.lines[1:]
		q.dropped++
	}
	q.lines = append(q.lines, line)
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.drain()
	}
	return q.idle, q.blocked
}

func (q *Queue) drain() {
	for line, ok := q.next(); ok; line, ok = q.next() {
		_, _ = io.WriteString(q.out, line) // there is nowhere else to report an error
	}
}

// next removes and returns the next line. If there is none, it marks the queue as idle.
func (q *Queue) next() (line string, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.dropped > 0:
		line = fmt.Sprintf("peer %s: %d lines were dropped, because standard error was blocked\n", q.commandName, q.dropped)
		q.dropped = 0
	case len(q.lines) > 0:
		line = q.lines[0]
		q.lines = q.lines[1:]
	default:
		close(q.idle)
		q.idle = nil
		q.blocked = false
		return "", false
	}
	return line, true
}

// closedWithin waits up to d for c to be closed, and reports whether it was.
func closedWithin(c <-chan struct{}, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-c:
		return true
	case <-timer.C:
		return false
	}
}
