package output

import (
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// The limits of the queue, which holds several minutes of log at info level.
	maxLogLines = 4096
	maxLogBytes = 1 << 20
	// logCloseTimeout is how long Close waits for the queue to be written.
	logCloseTimeout = 100 * time.Millisecond
)

// LogWriter writes from its own goroutine, so that a log whose reader is slow or gone
// does not block the program. Lines that do not fit into the queue are dropped and
// counted. Each Write must be one line.
type LogWriter struct {
	out         io.Writer
	lines       chan []byte
	queuedBytes atomic.Int64 // the total size of the queued lines
	dropped     atomic.Uint64

	closeOnce sync.Once
	closed    chan struct{}
	done      chan struct{}
}

// NewLogWriter returns a LogWriter and starts its goroutine, which Close stops.
func NewLogWriter(to io.Writer) *LogWriter {
	w := &LogWriter{out: to, lines: make(chan []byte, maxLogLines), closed: make(chan struct{}), done: make(chan struct{})}
	go w.run()
	return w
}

// Write queues p and returns at once. It never returns an error.
func (w *LogWriter) Write(p []byte) (int, error) {
	n := int64(len(p))
	if w.queuedBytes.Add(n) > maxLogBytes {
		w.queuedBytes.Add(-n)
		w.dropped.Add(1)
		return len(p), nil
	}
	select {
	case w.lines <- append([]byte(nil), p...):
	default:
		w.queuedBytes.Add(-n)
		w.dropped.Add(1)
	}
	return len(p), nil
}

func (w *LogWriter) run() {
	defer close(w.done)
	for {
		select {
		case line := <-w.lines:
			w.write(line)
		case <-w.closed:
			for range len(w.lines) {
				w.write(<-w.lines)
			}
			return
		}
	}
}

// write writes a line, and counts it as dropped after an error.
func (w *LogWriter) write(line []byte) {
	if _, err := w.out.Write(line); err != nil {
		w.dropped.Add(1)
	}
	w.queuedBytes.Add(-int64(len(line)))
}

// Close waits until the queue is written, but at most for logCloseTimeout.
func (w *LogWriter) Close() {
	w.closeOnce.Do(func() { close(w.closed) })
	t := time.NewTimer(logCloseTimeout)
	defer t.Stop()
	select {
	case <-w.done:
	case <-t.C:
	}
}

// Dropped returns the number of lines that were not written.
func (w *LogWriter) Dropped() uint64 { return w.dropped.Load() }

// Logger returns a logger that writes to p.Stderr. systemd's journal records its own timestamps, so
// text lines for a JournalWriter have no timestamp. JSON lines always have one.
func (p *Printer) Logger(level string, asJSON bool) hclog.Logger {
	o := &hclog.LoggerOptions{
		Name:       "peer",
		Level:      hclog.LevelFromString(level),
		Output:     p.Stderr,
		JSONFormat: asJSON,
	}
	_, journal := p.Stderr.(JournalWriter)
	o.DisableTime = journal && !asJSON
	if o.JSONFormat {
		o.Output = jsonWriter{p.Stderr}
	}
	if p.UseColour(p.Stderr) {
		o.Color = hclog.ForceColor // AutoColor needs an *os.File
	}
	if o.Level == hclog.NoLevel {
		o.Level = hclog.Info
	}
	return hclog.NewInterceptLogger(o)
}
