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

// A Section is a critical section that checks mutual exclusion between real processes. Each
// process takes a file lock when it enters, which the kernel releases only when the process has
// ended. A process that cannot take the file lock logs an overlap.
type Section struct {
	t   testing.TB
	log string
}

// NewSection returns an empty section. It needs flock of util-linux.
func NewSection(t testing.TB) *Section {
	t.Helper()
	if _, err := exec.LookPath("flock"); err != nil {
		Unavailable(t, "flock", "no flock on the PATH: install util-linux")
	}
	return &Section{t, filepath.Join(ShortDir(t), "log")}
}

// Args appends "--" and a shell command to the given arguments of the peer command. The shell
// command logs its fencing token, stays in the section for d, and ignores SIGTERM.
func (s *Section) Args(d time.Duration, peer ...string) []string {
	const script = `trap '' TERM; exec >>"$0"; flock -n 1 || echo overlap; echo "$PEER_LOCK_FENCE"; exec sleep "$1"`
	return append(peer, "--", "sh", "-c", script, s.log, strconv.FormatFloat(d.Seconds(), 'f', -1, 64))
}

// Entries returns how many processes have entered. The test fails at once if two were
// inside at the same time, or if a fencing token did not rise.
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
		entries++
		last = fence
	}
	return entries
}
