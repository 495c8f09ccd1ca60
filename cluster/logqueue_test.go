package cluster

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// pausableWriter is a log writer that blocks until it is released.
type pausableWriter struct {
	free chan struct{}

	mu    sync.Mutex
	lines []string
}

func (s *pausableWriter) Write(p []byte) (int, error) {
	<-s.free
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, string(p))
	return len(p), nil
}

func (s *pausableWriter) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.lines, "")
}

func TestFullLogQueueDropsLinesAndCountsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &pausableWriter{free: make(chan struct{})}
		q := newLogQueue()
		log := q.logger(hclog.New(&hclog.LoggerOptions{Output: out, DisableTime: true}))
		for i := range maxLogLines + 500 {
			log.Info(fmt.Sprintf("line %d", i))
			if i == 0 {
				synctest.Wait() // the first line is now blocked in the writer
			}
		}
		if got := q.dropped.Load(); got != 499 {
			t.Errorf("the full log queue dropped %d lines, want the 499 that did not fit", got)
		}
		close(out.free)
		synctest.Wait()
		text := out.text()
		if n := strings.Count(text, "[INFO]  line "); n != maxLogLines+1 {
			t.Errorf("%d lines were written, want %d", n, maxLogLines+1)
		}
		i := strings.Index(text, "line 7\n")
		j := strings.Index(text, "line 8\n")
		if i < 0 || j < i {
			t.Errorf("\"line 7\" is at log offset %d and \"line 8\" at %d, want both present and in order", i, j)
		}
		if strings.Count(text, "log lines dropped") != 1 || !strings.Contains(text, "lines=499") {
			t.Errorf("the log ends with %s, want one notice of 499 dropped lines", text[max(0, len(text)-200):])
		}
		q.close()
	})
}

// Close flushes the queued lines, but gives up on a blocked writer after logDrainTimeout.
func TestLogQueueCloseFlushesOrTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &pausableWriter{free: make(chan struct{})}
		close(out.free)
		q := newLogQueue()
		log := q.logger(hclog.New(&hclog.LoggerOptions{Output: out, DisableTime: true}))
		for range 100 {
			log.Warn("last words")
		}
		start := time.Now()
		q.close()
		if n := strings.Count(out.text(), "last words"); n != 100 || time.Since(start) != 0 {
			t.Errorf("close flushed %d of 100 lines in %v, want all without delay", n, time.Since(start))
		}
		log.Warn("after the end")
		q.close()

		out = &pausableWriter{free: make(chan struct{})}
		q = newLogQueue()
		q.logger(hclog.New(&hclog.LoggerOptions{Output: out})).Error("x")
		start = time.Now()
		q.close()
		if took := time.Since(start); took != logDrainTimeout {
			t.Errorf("close took %v with a reader that stalls, want %v", took, logDrainTimeout)
		}
		close(out.free)
	})
}

// A line's arguments are captured when it is logged, and a disabled level allocates nothing.
func TestLogQueueCapturesArgumentsAtCallTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &pausableWriter{free: make(chan struct{})}
		q := newLogQueue()
		defer q.close()
		log := q.logger(hclog.New(&hclog.LoggerOptions{Name: "gossip", Output: out, DisableTime: true}))
		err := &mutableError{text: "before"}
		args := []any{"err", err, "n", 1}
		log.Named("sub").With("member", "a").Info("said", args...)
		err.text = "after"
		args[3] = 2
		log.Debug("unseen", "err", errors.New("never made"))
		log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}).Print("standard\n")
		close(out.free)
		synctest.Wait()
		want := "[INFO]  gossip.sub: said: member=a err=before n=1\n[WARN]  gossip: standard\n"
		if got := out.text(); got != want {
			t.Errorf("log output:\n got %q\nwant %q", got, want)
		}
		if n := testing.AllocsPerRun(100, func() { log.Debug("unseen") }); n > 0 {
			t.Errorf("logging at a disabled level made %v allocations, want 0", n)
		}
	})
}

// mutableError is an error whose text changes.
type mutableError struct{ text string }

func (f *mutableError) Error() string { return f.text }
