// Package logs keeps the newest lines of an agent's log in memory, so that clients can
// read them from the agent.
//
// A Ring is a sink of an hclog.InterceptLogger. Readers pull from it, so a slow reader
// never delays the logger.
package logs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/retain"
)

const (
	maxLines     = 1000 // at info level, a few days of a healthy cluster
	maxLineBytes = 2000

	// A full Ring thins out its oldest lines, and shares the space between levels and loggers. That
	// way a debug line for each request, or a flapping check, does not erase an earlier warning.
	oldLines     = 200
	oldLinesKept = 100
)

// Ring is a bounded buffer of the newest log lines. It is safe for concurrent use.
type Ring struct {
	now   func() time.Time
	level func() hclog.Level

	mu    sync.Mutex
	lines []api.LogLine
	seq   uint64        // the sequence number of the newest line
	added chan struct{} // closed and replaced when a line is added
}

// New returns an empty Ring, which keeps lines of level() and above.
func New(now func() time.Time, level func() hclog.Level) *Ring {
	return &Ring{now: now, level: level, added: make(chan struct{})}
}

// Accept implements hclog.SinkAdapter.
func (r *Ring) Accept(name string, level hclog.Level, text string, args ...any) {
	if level < r.level() {
		return
	}
	line := api.LogLine{At: r.now().UTC(), Level: api.Level(level.String()), Logger: name, Text: clip(text + formatArgs(args))}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seq++
	line.Seq = r.seq
	if len(r.lines) == maxLines {
		kept := retain.Fairly(r.lines[:oldLines], oldLinesKept, sourceOf)
		r.lines = slices.Replace(r.lines, 0, oldLines, kept...)
	}
	r.lines = append(r.lines, line)
	close(r.added)
	r.added = make(chan struct{})
}

func sourceOf(l api.LogLine) [2]string { return [2]string{l.Logger, string(l.Level)} }

// After returns the lines newer than seq, oldest first, and the number of the newest.
func (r *Ring) After(seq uint64) ([]api.LogLine, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.lines, func(l api.LogLine) bool { return l.Seq > seq })
	if seq > r.seq { // the number comes from an earlier start of the agent
		i = 0
	}
	if i < 0 || len(r.lines) == 0 {
		return nil, r.seq
	}
	return slices.Clone(r.lines[i:]), r.seq
}

// Wait blocks while seq is the number of the newest line. It returns ctx's error if ctx is
// done first.
func (r *Ring) Wait(ctx context.Context, seq uint64) error {
	for {
		r.mu.Lock()
		newest := r.seq
		more := r.added
		r.mu.Unlock()
		if newest != seq {
			return nil
		}
		select {
		case <-more:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// formatArgs formats the arguments of a line like hclog's text format.
func formatArgs(args []any) string {
	var b strings.Builder
	for i := 0; i+1 < len(args); i += 2 {
		sep := " "
		if i == 0 {
			sep = ": "
		}
		v := fmt.Sprint(args[i+1])
		if v == "" || strings.ContainsAny(v, " \t\n\"=") {
			v = fmt.Sprintf("%q", v)
		}
		fmt.Fprintf(&b, "%s%v=%s", sep, args[i], v)
	}
	return b.String()
}

func clip(s string) string {
	if len(s) > maxLineBytes {
		return strings.ToValidUTF8(s[:maxLineBytes], "") + "…"
	}
	return s
}
