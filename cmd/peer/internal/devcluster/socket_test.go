//go:build unix

package devcluster

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/peerhq/peer/internal/base/restart"
	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestSocketSkipsUnusableDirectories(t *testing.T) {
	tooLong := filepath.Join(t.TempDir(), strings.Repeat("x", 110))
	if err := os.Mkdir(tooLong, 0o700); err != nil {
		t.Fatal(err)
	}
	if path, _ := socketUnder("/no/such/directory", tooLong); path != "" {
		t.Errorf("socketUnder(unusable directories) = %q, want no socket", path)
	}
	usable := testenv.ShortDir(t)
	path, remove := socketUnder(tooLong, usable)
	if !strings.HasPrefix(path, usable) {
		t.Errorf("socketUnder = %q, want a path in %s", path, usable)
	}
	remove()
	for _, dir := range []string{tooLong, usable} {
		if left, _ := os.ReadDir(dir); len(left) != 0 {
			t.Errorf("%s contains %v, want nothing", dir, left)
		}
	}
}

func TestDefaultSocketIsUsedOnlyWhileTheSystemsAgentIsStopped(t *testing.T) {
	system := testenv.ShortDir(t)
	user := filepath.Join(testenv.ShortDir(t), "peer")
	dirs := func() []string { return []string{system, filepath.Join(os.DevNull, "unusable"), user} }
	if got := defaultSocket(dirs); got != "" {
		t.Errorf("defaultSocket on a host without an agent = %q, want none", got)
	}
	check(t, restart.MarkAlive(filepath.Join(system, socketName)))
	if got, want := defaultSocket(dirs), filepath.Join(user, socketName); got != want {
		t.Errorf("defaultSocket = %q, want %q", got, want)
	}
	agent, err := net.Listen("unix", filepath.Join(system, socketName))
	check(t, err)
	defer agent.Close()
	if got := defaultSocket(dirs); got != "" {
		t.Errorf("defaultSocket beside a running agent = %q, want none", got)
	}
}

const devAddr = "127.0.0.1:7980" // never opened

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// socketOfOneRun returns the path that a cluster at addr would have used.
func socketOfOneRun(addr string) string {
	path, cleanUp := PrivateSocket(addr)
	cleanUp()
	return path
}

func TestSocketKeepsItsPathAcrossRestarts(t *testing.T) {
	t.Setenv("TMPDIR", testenv.ShortDir(t))
	first := socketOfOneRun(devAddr)
	if got := socketOfOneRun(devAddr); got != first {
		t.Fatalf("socket after a stop = %q, want %q", got, first)
	}

	running, err := net.ListenUnix("unix", &net.UnixAddr{Name: first})
	check(t, err)
	if got := socketOfOneRun(devAddr); got == first || got == "" {
		t.Errorf("socket beside a running copy = %q, want another path", got)
	}
	if !hasListener(first) {
		t.Error("the running copy's socket is unreachable after another copy has ended")
	}

	running.SetUnlinkOnClose(false)
	running.Close()
	if got := socketOfOneRun(devAddr); got != first {
		t.Errorf("socket after a crash = %q, want %q", got, first)
	}

	seen := map[string]bool{first: true}
	for _, addr := range []string{"127.0.0.1:7981", "[::1]:7980", "127.0.0.1:0", "127.0.0.1:0"} {
		got := socketOfOneRun(addr)
		if seen[got] {
			t.Errorf("socket for %s = %q, want a path of its own", addr, got)
		}
		seen[got] = true
	}
}

func TestSocketAvoidsADirectoryThatIsNotPrivate(t *testing.T) {
	changes := map[string]func(dir string) error{
		"open to others": func(dir string) error { return os.Chmod(dir, 0o755) },
		"link":           func(dir string) error { return errors.Join(os.Rename(dir, dir+"x"), os.Symlink(dir+"x", dir)) },
	}
	if os.Geteuid() == 0 {
		changes["another owner"] = func(dir string) error { return os.Chown(dir, 65534, -1) }
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TMPDIR", testenv.ShortDir(t))
			stable := socketOfOneRun(devAddr)
			check(t, change(filepath.Dir(stable)))
			if got := socketOfOneRun(devAddr); got == stable || got == "" {
				t.Errorf("socket = %q, want a random path", got)
			}
			if _, err := os.Lstat(filepath.Dir(stable)); err != nil {
				t.Errorf("the directory was not left alone: %v", err)
			}
		})
	}
}
