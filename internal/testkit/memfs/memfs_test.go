package memfs_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/peerhq/peer/internal/testkit/memfs"
)

func TestMemFSStoresFilesAndReportsDiskErrors(t *testing.T) {
	m := new(memfs.FS)
	if _, err := m.ReadFile("/d/f"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("read a missing file: %v, want ErrNotExist", err)
	}
	if err := m.WriteFile("/d/f", []byte("x")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("write into a missing directory: %v, want ErrNotExist", err)
	}
	for range 2 {
		if err := m.MkdirAll("/d/e"); err != nil {
			t.Fatal(err)
		}
	}
	data := []byte("one")
	if err := m.WriteFile("/d/e/../f", data); err != nil {
		t.Fatal(err)
	}
	data[0] = 'X'
	got, err := m.ReadFile("/d/f")
	if err != nil || string(got) != "one" {
		t.Errorf("ReadFile = %q, %v, want \"one\"", got, err)
	}
	got[0] = 'X'
	if again, _ := m.ReadFile("/d/f"); string(again) != "one" {
		t.Errorf("ReadFile after changing the returned slice = %q, want \"one\"", again)
	}
	if err := m.Rename("/d/f", "/d/e/g"); err != nil {
		t.Fatal(err)
	}
	if err := m.Rename("/d/f", "/d/h"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("rename a missing file: %v, want ErrNotExist", err)
	}
	if files := m.Files(); !slices.Equal(files, []string{filepath.FromSlash("/d/e/g")}) {
		t.Errorf("Files() = %v, want only /d/e/g", files)
	}

	m.Fail(syscall.ENOSPC)
	for what, err := range map[string]error{
		"write": m.WriteFile("/d/e/g", nil), "rename": m.Rename("/d/e/g", "/d/g"), "mkdir": m.MkdirAll("/new"),
	} {
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s on a full disk: %v, want ENOSPC", what, err)
		}
	}
	if got, err := m.ReadFile("/d/e/g"); err != nil || string(got) != "one" {
		t.Errorf("ReadFile on a full disk = %q, %v, want \"one\"", got, err)
	}
}
