//go:build unix

package datadir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// When root writes a file, it preserves the owner of the existing file or of the directory.
// Otherwise, running the agent once as root would lock out the user that normally runs it.
func TestDiskWriteAsRootKeepsTheOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change an owner")
	}
	dir := t.TempDir()
	if err := os.Chown(dir, 1001, 1002); err != nil {
		t.Fatal(err)
	}
	old := filepath.Join(dir, "old")
	if err := os.WriteFile(old, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(old, 1003, 1004); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][2]uint32{old: {1003, 1004}, filepath.Join(dir, "new"): {1001, 1002}} {
		if err := Disk().WriteFile(name, []byte("x")); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if st := info.Sys().(*syscall.Stat_t); [2]uint32{st.Uid, st.Gid} != want {
			t.Errorf("%s belongs to %d:%d, want %v", name, st.Uid, st.Gid, want)
		}
	}
}

// ReadFile rejects a named pipe, because opening one without a writer would block forever.
func TestDiskReadFileRejectsNamedPipe(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := Disk().ReadFile(name); err == nil {
		t.Errorf("ReadFile(named pipe) = %q, want an error", b)
	}
}
