package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestDiskWriteFileReplacesWithMode0600(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, []byte("old and longer"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := Disk().WriteFile(name, []byte("new")); err != nil {
		t.Fatal(err)
	}
	got, err := Disk().ReadFile(name)
	if err != nil || string(got) != "new" {
		t.Fatalf("file contents = %q, %v, want \"new\"", got, err)
	}
	info, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if m := info.Mode().Perm(); m != 0o600 && runtime.GOOS != "windows" {
		t.Errorf("file mode = %#o, want 0600 even if the old file was more permissive", m)
	}
}

func TestDiskFailedWriteLeavesNoTempFile(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "f")
	if err := os.Mkdir(name, 0o700); err != nil { // renaming a file over a directory fails
		t.Fatal(err)
	}
	if err := Disk().WriteFile(name, []byte("x")); err == nil {
		t.Fatal("WriteFile over a directory succeeded, want an error")
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if len(entries) != 1 {
		t.Errorf("entries after the failed write = %v, want only \"f\" and no temporary file", entries)
	}
}

func TestDiskErrorsMatchErrNotExist(t *testing.T) {
	dir := t.TempDir()
	missing := filepath.Join(dir, "no", "f")
	if _, err := Disk().ReadFile(missing); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("ReadFile(missing path) = %v, want ErrNotExist", err)
	}
	if err := Disk().WriteFile(missing, nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("WriteFile(missing path) = %v, want ErrNotExist", err)
	}
	if err := Disk().Rename(missing, filepath.Join(dir, "g")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Rename(missing path) = %v, want ErrNotExist", err)
	}
}

func TestDiskMkdirAllCreatesDirectoryWithMode0700(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	for range 2 {
		if err := Disk().MkdirAll(dir); err != nil {
			t.Fatal(err)
		}
	}
	info, err := os.Stat(dir)
	if err != nil || (runtime.GOOS != "windows" && info.Mode().Perm() != 0o700) {
		t.Errorf("mode after MkdirAll = %v, %v, want 0700", info.Mode(), err)
	}
}
