// Package memfs is a simulated disk for tests.
package memfs

import (
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// FS is a file system in memory that can be made to fail, or slow. The zero value is
// empty. All methods may be called from any goroutine.
type FS struct {
	mu    sync.Mutex
	files map[string][]byte
	dirs  map[string]bool
	fail  error        // returned by every change while it is not nil
	delay atomic.Int64 // nanoseconds that each write of a Process takes
}

// Fail makes every change fail with err, such as syscall.ENOSPC or syscall.EROFS, until
// it is called with nil.
func (m *FS) Fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fail = err
}

// Delay makes each write of a peer that uses this file system take d.
func (m *FS) Delay(d time.Duration) { m.delay.Store(int64(d)) }

// Files returns the names of all files, sorted.
func (m *FS) Files() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.files))
}

// Spoil corrupts a file: it replaces the content with the result of change, even after Fail.
func (m *FS) Spoil(name string, change func([]byte) []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	m.files[name] = change(slices.Clone(m.files[name]))
}

// ReadFile returns a copy of the file.
func (m *FS) ReadFile(name string) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	b, ok := m.files[filepath.Clean(name)]
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return slices.Clone(b), nil
}

// WriteFile replaces the file.
func (m *FS) WriteFile(name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	name = filepath.Clean(name)
	switch {
	case m.fail != nil:
		return &fs.PathError{Op: "write", Path: name, Err: m.fail}
	case !m.dirs[filepath.Dir(name)]:
		return &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	if m.files == nil {
		m.files = map[string][]byte{}
	}
	m.files[name] = slices.Clone(data)
	return nil
}

// Rename moves oldPath to newPath, and replaces any file there.
func (m *FS) Rename(oldPath, newPath string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	oldPath = filepath.Clean(oldPath)
	newPath = filepath.Clean(newPath)
	b, ok := m.files[oldPath]
	switch {
	case m.fail != nil:
		return &fs.PathError{Op: "rename", Path: oldPath, Err: m.fail}
	case !ok || !m.dirs[filepath.Dir(newPath)]:
		return &fs.PathError{Op: "rename", Path: oldPath, Err: fs.ErrNotExist}
	}
	delete(m.files, oldPath)
	m.files[newPath] = b
	return nil
}

// MkdirAll makes dir and its parents.
func (m *FS) MkdirAll(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir = filepath.Clean(dir)
	if m.dirs[dir] {
		return nil
	}
	if m.fail != nil {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: m.fail}
	}
	if m.dirs == nil {
		m.dirs = map[string]bool{}
	}
	for ; !m.dirs[dir]; dir = filepath.Dir(dir) {
		m.dirs[dir] = true
	}
	return nil
}

// Process is one simulated process's handle on an FS. After End its WriteFile fails, so that a
// killed process cannot write while its goroutines wind down.
type Process struct {
	*FS
	ended atomic.Bool
}

// WriteFile waits for the time set by [FS.Delay], and then writes unless the process has ended.
func (p *Process) WriteFile(name string, data []byte) error {
	time.Sleep(time.Duration(p.delay.Load()))
	if p.ended.Load() {
		return fs.ErrClosed
	}
	return p.FS.WriteFile(name, data)
}

// End marks the process as dead.
func (p *Process) End() { p.ended.Store(true) }
