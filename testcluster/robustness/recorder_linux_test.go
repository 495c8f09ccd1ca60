package robustness

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A recorder collects the history and the log of a run in a directory, which is kept if the test fails.
type recorder struct {
	t    *testing.T
	dir  string
	zero time.Duration // on the witnesses' clock

	mu      sync.Mutex
	log     *os.File
	history History // without its holds, which the witnesses keep in files
}

func newRecorder(t *testing.T) *recorder {
	dir, err := os.MkdirTemp("", "peer-robustness-")
	if err != nil {
		t.Fatal(err)
	}
	r := &recorder{t: t, dir: dir, zero: monotonic()}
	t.Cleanup(func() {
		r.log.Close()
		if t.Failed() {
			t.Log("the log and the witnesses' records are in", dir)
			return
		}
		os.RemoveAll(dir)
	})
	r.log, err = os.Create(filepath.Join(dir, "log"))
	if err := cmp.Or(err, os.Mkdir(filepath.Join(dir, "holds"), 0o700), os.Mkdir(filepath.Join(dir, "slots"), 0o700)); err != nil {
		t.Fatal(err)
	}
	return r
}

func monotonic() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // this clock always exists
	return time.Duration(ts.Nano())
}

func (r *recorder) now() time.Duration { return monotonic() - r.zero }

func (r *recorder) logf(source, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.log, "%7.2f %s: %s\n", r.now().Seconds(), source, fmt.Sprintf(format, args...))
}

func (r *recorder) add(change func(*History)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.history)
}

// snapshot returns the history so far.
func (r *recorder) snapshot() History {
	r.mu.Lock()
	h := History{Faults: slices.Clone(r.history.Faults), Runs: slices.Clone(r.history.Runs), Samples: slices.Clone(r.history.Samples)}
	h.Warnings = slices.Clone(r.history.Warnings)
	r.mu.Unlock()
	files, _ := filepath.Glob(filepath.Join(r.dir, "holds", "*"))
	for _, file := range files {
		line, _ := os.ReadFile(file)
		if len(line) == 0 { // the witness has not written yet, or was killed before it could
			continue
		}
		var hold Hold
		_, err := fmt.Sscan(string(line), &hold.First, &hold.Last, &hold.Lock, &hold.Host, &hold.Token, &hold.Crowded, &hold.Period, &hold.Attempt)
		if err != nil {
			r.t.Errorf("the record %s is %q: %v", file, line, err)
		}
		hold.First -= r.zero
		hold.Last -= r.zero
		h.Holds = append(h.Holds, hold)
	}
	slices.SortFunc(h.Faults, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	slices.SortFunc(h.Holds, func(a, b Hold) int { return cmp.Compare(a.First, b.First) })
	slices.SortFunc(h.Runs, func(a, b Run) int { return cmp.Compare(a.Start, b.Start) })
	return h
}

// crash matches the first line of a crash of Go, Python or Redis.
var crash = regexp.MustCompile(`^panic|^fatal error|^Traceback|BUG REPORT START`)

// A logWriter copies the lines of one process to the log, and fails the test if that process crashes.
type logWriter struct {
	*recorder
	source  string
	partial []byte
}

func (w *logWriter) Write(data []byte) (int, error) {
	w.partial = append(w.partial, data...)
	for {
		line, rest, complete := bytes.Cut(w.partial, []byte("\n"))
		if !complete {
			return len(data), nil
		}
		w.logf(w.source, "%s", line)
		if crash.Match(line) {
			w.t.Errorf("%s has crashed at %.1f s: %s", w.source, w.now().Seconds(), line)
		}
		w.partial = rest
	}
}
