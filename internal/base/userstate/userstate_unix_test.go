//go:build unix

package userstate

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/testenv"
)

func TestDataDirIsBelowTheStateHome(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	for _, tt := range []struct{ stateHome, name, want string }{
		{home + "/state", "a", "/state/peer/a@east"},
		{"", "a", "/.local/state/peer/a@east"},
		{"relative", "a", "/.local/state/peer/a@east"},
		{home, "../a@b", "/peer/..%2Fa%40b@east"},
	} {
		t.Setenv("XDG_STATE_HOME", tt.stateHome)
		if got, err := DataDir(tt.name, "east"); got != home+tt.want || err != nil {
			t.Errorf("DataDir(%q) with XDG_STATE_HOME=%s = %q, %v; want %q", tt.name, tt.stateHome, got, err, home+tt.want)
		}
	}
}

// sudo has kept its caller's environment. That user must not choose what root's agent loads.
func TestAnotherUsersDirectoriesAreNotUsed(t *testing.T) {
	foreign := t.TempDir()
	if err := os.Chown(foreign, 65533, 65533); err != nil {
		t.Skipf("needs root: %v", err)
	}
	t.Setenv("HOME", foreign)
	t.Setenv("XDG_STATE_HOME", filepath.Join(foreign, "state"))
	if got, _ := DataDir("a", "east"); strings.HasPrefix(got, foreign) {
		t.Errorf("DataDir = %q, want a directory of this user", got)
	}
	if _, err := rawKeys.keyIn([]string{foreign}); err == nil {
		t.Error("keyIn(another user's directory) succeeded, want an error")
	}
}

// supervisord has changed the user, but kept root's environment.
func TestForbiddenDirectoryIsPassedOver(t *testing.T) {
	if os.Geteuid() == 0 { // root may write anywhere
		rerunAsAnotherUser(t)
		return
	}
	home, forbidden := t.TempDir(), t.TempDir()
	if err := os.Chmod(forbidden, 0o500); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("XDG_STATE_HOME", filepath.Join(forbidden, "state"))
	if got, err := DataDir("a", "east"); got != home+"/.local/state/peer/a@east" || err != nil {
		t.Errorf("DataDir = %q, %v; want a directory below %s", got, err, home)
	}
}

// rerunAsAnotherUser runs t in a copy of the test binary, as a user without privileges.
func rerunAsAnotherUser(t *testing.T) {
	dir := testenv.ShortDir(t)
	binary, err := os.ReadFile(os.Args[0])
	if err := errors.Join(err, os.Chmod(dir, 0o777), os.WriteFile(dir+"/test", binary, 0o755)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(dir+"/test", "-test.run=^"+t.Name()+"$")
	cmd.Dir = dir
	cmd.Env = []string{"TMPDIR=" + dir}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65533, Gid: 65533}}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("as another user: %v\n%s", err, out)
	}
}

func TestAgentsThatStartTogetherShareOnePrivateKey(t *testing.T) {
	open := t.TempDir()
	if err := os.Chmod(open, 0o777); err != nil {
		t.Fatal(err)
	}
	private := filepath.Join(t.TempDir(), "new")
	keys := make([][]byte, 8)
	var wg sync.WaitGroup
	for i := range keys {
		wg.Go(func() { keys[i], _ = rawKeys.keyIn([]string{open, private}) })
	}
	wg.Wait()
	for _, key := range keys {
		if len(key) != 32 || !bytes.Equal(key, keys[0]) {
			t.Fatal("the agents have different keys, want one of 32 bytes")
		}
	}
	if info, err := os.Stat(filepath.Join(private, "loopback.key")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("Stat(key file) = %v, %v; want mode 0600", info, err)
	}
	if files, _ := os.ReadDir(open); len(files) > 0 {
		t.Errorf("the directory that everybody can write to has %v, want nothing", files)
	}
}

func TestKeyThatCannotBeStoredIsStillSecret(t *testing.T) {
	first, err := rawKeys.keyIn([]string{filepath.Join(os.DevNull, "dir")})
	second, _ := rawKeys.keyIn(nil)
	if err == nil || len(first) != 32 || bytes.Equal(first, second) {
		t.Errorf("keyIn(unusable directory) returned %d bytes and the error %v, want a random key and an error", len(first), err)
	}
}

// rawKeys stores a key as its 32 bytes.
var rawKeys = KeyFormat{
	New: func(random io.Reader) (string, error) {
		key := make([]byte, 32)
		_, err := io.ReadFull(random, key)
		return string(key), err
	},
	Read: func(path string) ([][]byte, error) {
		line, err := os.ReadFile(path)
		return [][]byte{bytes.TrimSuffix(line, []byte("\n"))}, err
	},
}

func TestWritableDirIsTemporaryIfTheHomeCannotHoldIt(t *testing.T) {
	home := t.TempDir()
	name := filepath.Base(filepath.Dir(home)) // no other test has it
	for stateHome, want := range map[string]string{home: home + "/peer/" + name, os.DevNull: filepath.Join(keyDirs()[0], name)} {
		t.Setenv("XDG_STATE_HOME", stateHome)
		got, err := WritableDir(name)
		if got != want || err != nil || os.Remove(got) != nil {
			t.Errorf("with XDG_STATE_HOME=%s, WritableDir = %q, %v; want it to create %q", stateHome, got, err, want)
		}
	}
}
