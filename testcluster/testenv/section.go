package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A Section is a critical section for real processes. The kernel is the judge: each process
// takes a file lock when it enters, and loses that only when it is dead.
type Section struct {
	t   testing.TB
	log string
}

// NewSection returns a section that nobody has entered. It needs flock of util-linux.
func NewSection(t testing.TB) *Section {
	t.Helper()
	if _, err := exec.LookPath("flock"); err != nil {
		Unavailable(t, "flock", "no flock on the PATH: install util-linux")
	}
	return &Section{t, filepath.Join(ShortDir(t), "log")}
}

// Args returns the arguments of peer followed by a COMMAND that stays in the section for d.
// It ignores TERM.
func (s *Section) Args(d time.Duration, peer ...string) []string {
	const script = `trap '' TERM; exec >>"$0"; flock -n 1 || echo overlap; echo "$PEER_LOCK_FENCE"; exec sleep "$1"`
	return append(peer, "--", "sh", "-c", script, s.log, strconv.FormatFloat(d.Seconds(), 'f', -1, 64))
}

// Entries returns how many processes have entered. The test fails at once if two were
// Inside at one time, or if a fencing token did not rise.
func (s *Section) Entries() int {
	s.t.Helper()
	log, _ := os.ReadFile(s.log) // missing before the first entry
	entries := 0
	last := uint64(0)
	for line := range strings.Lines(string(log)) {
		line, complete := strings.CutSuffix(line, "\n")
		if !complete {
			break
		}
		fence, err := strconv.ParseUint(line, 10, 64)
		if err != nil || fence <= last {
			s.t.Fatalf("critical section: %s after fence %d", line, last)
		}
		entries = entries + 1
		last = fence
	}
	return entries
}
