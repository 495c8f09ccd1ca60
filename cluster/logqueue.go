package cluster

import (
	"bytes"
	"io"
	stdlog "log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// maxLogLines is how many lines are buffered for a slow log. A thousand members that all
	// change at once cause that many.
	maxLogLines = 1024
	// logDrainTimeout is how long Close waits for the queued lines to be written. A healthy log
	// takes a few milliseconds.
	logDrainTimeout = 100 * time.Millisecond
)

// logQueue writes log lines to Config.Logger on its own goroutine, so that a blocked log
// (a full pipe, a stuck journald) blocks nothing here. When the queue is full, lines are
// dropped and counted.
type logQueue struct {
	lines   chan logLine
	dropped atomic.Uint64

	once   sync.Once
	closed chan struct{} // closed by close
	done   chan struct{} // closed when the goroutine has ended
}

// logLine is one call of a logger.
type logLine struct {
	logger hclog.Logger
	level  hclog.Level
	text   string
	args   []any
}

// newLogQueue starts the goroutine that writes lines; close ends it.
func newLogQueue() *logQueue {
	q := &logQueue{lines: make(chan logLine, maxLogLines), closed: make(chan struct{}), done: make(chan struct{})}
	go q.run()
	return q
}

// logger returns a logger that has the same level as to, and writes to it through the queue.
func (q *logQueue) logger(to hclog.Logger) hclog.Logger { return queuedLogger{Logger: to, queue: q} }

func (q *logQueue) run() {
	defer close(q.done)
	reported := uint64(0)
	for {
		var l logLine
		select {
		case l = <-q.lines:
		case <-q.closed:
			// Write only the lines that were queued before close.
			for range len(q.lines) {
				(<-q.lines).write()
			}
			return
		}
		l.write()
		if n := q.dropped.Load(); n > reported && len(q.lines) == 0 {
			l.logger.Warn("log lines dropped: the log reader cannot keep up", "lines", n-reported)
			reported = n
		}
	}
}

func (l logLine) write() { l.logger.Log(l.level, l.text, l.args...) }

// put queues a line, or drops it if the queue is full. It formats errors now, because
// their content may change until the line is written.
func (q *logQueue) put(l logLine) {
	args := make([]any, len(l.args)) // do not modify the caller's slice
	for i, a := range l.args {
		if err, ok := a.(error); ok && err != nil {
			a = err.Error()
		}
		args[i] = a
	}
	l.args = args
	select {
	case <-q.closed: // only memberlist's leftover probes log after close; drop their lines
		return
	default:
	}
	select {
	case q.lines <- l:
	default:
		q.dropped.Add(1)
	}
}

// close stops the goroutine once it has written the queued lines, and waits up to logDrainTimeout
// for that. If the log is blocked, the goroutine ends when its write returns.
func (q *logQueue) close() {
	q.once.Do(func() { close(q.closed) })
	t := time.NewTimer(logDrainTimeout)
	defer t.Stop()
	select {
	case <-q.done:
	case <-t.C:
	}
}

// queuedLogger is a logger whose lines go through a queue. Levels, names and implied
// arguments are those of the wrapped logger.
type queuedLogger struct {
	hclog.Logger
	queue *logQueue
}

func (l queuedLogger) Log(level hclog.Level, text string, args ...any) {
	if l.enabled(level) {
		l.queue.put(logLine{logger: l.Logger, level: level, text: text, args: args})
	}
}

func (l queuedLogger) enabled(level hclog.Level) bool {
	switch level {
	case hclog.Trace:
		return l.IsTrace()
	case hclog.Debug:
		return l.IsDebug()
	case hclog.Info:
		return l.IsInfo()
	case hclog.Warn:
		return l.IsWarn()
	case hclog.Error:
		return l.IsError()
	}
	return false
}

func (l queuedLogger) Trace(text string, args ...any) { l.Log(hclog.Trace, text, args...) }
func (l queuedLogger) Debug(text string, args ...any) { l.Log(hclog.Debug, text, args...) }
func (l queuedLogger) Info(text string, args ...any)  { l.Log(hclog.Info, text, args...) }
func (l queuedLogger) Warn(text string, args ...any)  { l.Log(hclog.Warn, text, args...) }
func (l queuedLogger) Error(text string, args ...any) { l.Log(hclog.Error, text, args...) }

func (l queuedLogger) With(args ...any) hclog.Logger { return l.queue.logger(l.Logger.With(args...)) }
func (l queuedLogger) Named(n string) hclog.Logger   { return l.queue.logger(l.Logger.Named(n)) }
func (l queuedLogger) ResetNamed(n string) hclog.Logger {
	return l.queue.logger(l.Logger.ResetNamed(n))
}

// StandardLogger returns a standard library logger whose lines are queued at
// opts.ForceLevel, or at info level.
func (l queuedLogger) StandardLogger(opts *hclog.StandardLoggerOptions) *stdlog.Logger {
	return stdlog.New(l.StandardWriter(opts), "", 0)
}

// StandardWriter returns a writer that queues each Write as a line, with the level of
// StandardLogger.
func (l queuedLogger) StandardWriter(opts *hclog.StandardLoggerOptions) io.Writer {
	level := hclog.Info
	if opts != nil && opts.ForceLevel != hclog.NoLevel {
		level = opts.ForceLevel
	}
	return lineWriter{log: l, level: level}
}

type lineWriter struct {
	log   hclog.Logger
	level hclog.Level
}

func (w lineWriter) Write(p []byte) (int, error) {
	w.log.Log(w.level, string(bytes.TrimSpace(p)))
	return len(p), nil
}
