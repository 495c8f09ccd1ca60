//go:build unix

package keys

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
)

func TestReadFileRejectsMissingOrSpecialFile(t *testing.T) {
	dir := t.TempDir()
	missing := filepath.Join(dir, "missing")
	_, err := ReadFile(missing)
	wantErr(t, "missing", err, "copy another member's key file|if this is a new cluster|peer keygen -o "+missing)
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("ReadFile(missing file) = %v, want fs.ErrNotExist", err)
	}
	_, err = ReadFile(dir)
	wantErr(t, "directory", err, "not a regular file")
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = ReadFile(pipe) // the pipe has no writer
	wantErr(t, "pipe", err, "not a regular file")
}
