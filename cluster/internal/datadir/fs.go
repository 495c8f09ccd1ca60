package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
)

// FS is a file system; tests replace it. It has the same methods as cluster.FS. Its
// errors are those of package os: a missing file satisfies errors.Is(err,
// fs.ErrNotExist), a full disk syscall.ENOSPC. All methods must be safe for concurrent
// use.
type FS interface {
	// ReadFile returns the content of name.
	ReadFile(name string) ([]byte, error)
	// WriteFile replaces or creates name atomically, with mode 0600: readers find the old
	// data or the new, also after a power cut. When it returns nil, the new data is on
	// the disk.
	WriteFile(name string, data []byte) error
	// Rename renames old to new, and replaces new if it exists.
	Rename(old, new string) error
	// MkdirAll creates dir and its missing parents with mode 0700. It does not change a
	// dir that exists.
	MkdirAll(dir string) error
}

// Disk returns the file system of this machine.
func Disk() FS { return osFS{} }

type osFS struct{}

// ReadFile refuses anything but regular files: a named pipe or a terminal would block the
// start of a peer for ever.
func (osFS) ReadFile(name string) ([]byte, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("it is not a regular file")
	}
	return os.ReadFile(name)
}

func (osFS) WriteFile(name string, data []byte) error {
	// The temporary file is in the same directory, because another one may be on another
	// file system, or writable for others. CreateTemp gives it mode 0600.
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+"-*")
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	preserveOwner(name, f)
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		os.Remove(f.Name())
		return fmt.Errorf("write %s: %w", name, err)
	}
	return syncDir(filepath.Dir(name))
}

func (osFS) Rename(old, new string) error {
	if err := os.Rename(old, new); err != nil {
		return err
	}
	return syncDir(filepath.Dir(new))
}

func (osFS) MkdirAll(dir string) error { return os.MkdirAll(dir, 0o700) }

// syncDir makes a rename in dir survive a power cut: it changes the directory, which the
// fsync of the file does not cover. Windows cannot sync a directory, and journals its
// changes.
func syncDir(dir string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	defer d.Close() //nolint:errcheck // opened for reading
	if err := d.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}
