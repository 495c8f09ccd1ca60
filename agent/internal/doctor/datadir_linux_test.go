package doctor

import (
	"errors"
	"os"
	"testing"
	"time"
)

// tar fails with "file changed as we read it" if a directory changes during a backup.
func TestDataDirProbeLeavesTheDirectoryUnchanged(t *testing.T) {
	dir := t.TempDir()
	f, err := createUnnamed(dir)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the temporary directory's file system lacks O_TMPFILE")
	}
	f.Close()
	want := time.Unix(1e9, 0)
	if err := errors.Join(os.Chtimes(dir, want, want), writeTestFile(dir, false)); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if !info.ModTime().Equal(want) {
		t.Errorf("the directory's time after the probe = %v, want %v", info.ModTime(), want)
	}
}
