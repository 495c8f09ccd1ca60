//go:build linux

package commandtest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/peerhq/peer/cmd/peer/manual"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

// typedCommand matches a host's prompt, the command after it, and the command's output.
var typedCommand = regexp.MustCompile(`(?m)^(host-\w)\$ (.*)\n((?:[^$\x60\n]+\n)*)`)

// The first example of `peer help locking` prints what the page shows. To save time, the test
// interrupts the holder once the last command is waiting.
func TestLockingPageShowsRealOutput(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	page, _ := manual.Page("locking")
	shown := typedCommand.FindAllStringSubmatch(page, -1)
	if len(shown) != 3 {
		t.Fatalf("the page shows %d commands, want one that holds, one that gives up and one that waits", len(shown))
	}
	s := newSession(t)
	locks := lockClient(t, s.redis)
	holder := shown[0][1]
	s.start(holder, shown[0][2])
	testenv.Eventually(t, "the lock is held", func() bool { return inspect(t, locks, "deploy").Holder != nil })
	for _, m := range shown[1:] {
		host, command, want := m[1], m[2], m[3]
		s.start(host, command)
		terminal := s.screen[host]
		if strings.Contains(want, "in line") {
			s.await(host, "in line")
			s.screen[holder].enter(keyInterrupt)
			s.end(holder)
		}
		s.end(host)
		got := strings.ReplaceAll(terminal.all(), "\r\n", "\n")
		got = sessionProgress.ReplaceAllString(got, "")
		got = sessionPID.ReplaceAllString(got, "${1}4242")
		if got != want {
			t.Errorf("the output of %s differs from the manual:\n got %q\nwant %q", command, got, want)
		}
	}
}
