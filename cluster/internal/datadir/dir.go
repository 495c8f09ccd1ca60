package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/peerhq/peer/internal/base/naming"
	"github.com/peerhq/peer/internal/base/sandbox"
)

const (
	fileName        = "members.json"
	maxDamagedFiles = 3 // older damaged files are overwritten
)

// Dir is the data directory of one peer. Its methods are safe for concurrent use, and
// wait for the disk.
type Dir struct {
	fs     FS
	path   string // path of members.json; empty if nothing is stored
	exists bool   // the directory exists

	mu           sync.Mutex
	mayOverwrite bool // false if path has a damaged file that could not be moved aside
}

// Open creates the directory dir if it is missing. If dir is "", nothing is stored. It
// fails only if dir can never become a directory; Save reports other problems.
func Open(fsys FS, dir string) (*Dir, error) {
	d := &Dir{fs: fsys, mayOverwrite: true}
	if dir == "" {
		return d, nil
	}
	d.path = filepath.Join(dir, fileName)
	err := fsys.MkdirAll(dir)
	if errors.Is(err, syscall.ENOTDIR) {
		return nil, fmt.Errorf("open data dir %s: the path or one of its parents is a file: choose a directory", dir)
	}
	d.exists = err == nil
	return d, nil
}

// Load returns the stored contents, which are empty at the first start. If any data was lost, it
// also returns a warning and advice on fixing it. It writes nothing, except that it moves a
// damaged file aside.
func (d *Dir) Load() (c Contents, warning, fix string) {
	if !d.exists {
		return Contents{}, "", ""
	}
	data, err := d.fs.ReadFile(d.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Contents{}, "", ""
	case err != nil:
		warning, fix = d.quarantine(fmt.Errorf("cannot be read: %w", syscallError(err)))
		return Contents{}, warning, fix
	}
	c, skipped, err := decode(data)
	switch {
	case err != nil:
		warning, fix = d.quarantine(err)
	case skipped > 0:
		warning = fmt.Sprintf("%s: %d entries are invalid and were skipped", d.path, skipped)
		fix = "nothing to do if their members are seen again"
	}
	return c, warning, fix
}

// Save replaces the stored contents by c, without the peers that are invalid or exceed MaxPeers or
// MaxAbsent. It waits for the disk: do not call it from a goroutine that others wait for.
func (d *Dir) Save(c Contents) error {
	if d.path == "" {
		return nil
	}
	data, err := encode(c)
	if err != nil {
		return fmt.Errorf("save members: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.replace(data); err != nil {
		return &fs.PathError{Op: "write", Path: d.path, Err: syscallError(err)}
	}
	return nil
}

// replace writes data to members.json, after moving aside a damaged file that is still there. The
// caller holds d.mu.
func (d *Dir) replace(data []byte) error {
	if !d.mayOverwrite {
		if _, err := d.rotateDamaged(); err != nil {
			return err
		}
		d.mayOverwrite = true
	}
	err := d.fs.WriteFile(d.path, data)
	if errors.Is(err, fs.ErrNotExist) { // the directory could not be created in Open, or was removed since
		if err = d.fs.MkdirAll(filepath.Dir(d.path)); err == nil {
			err = d.fs.WriteFile(d.path, data)
		}
	}
	return err
}

// ErrWriteHung is reported for a write that does not return.
var ErrWriteHung = errors.New("the disk does not answer")

// FixHint returns advice for an operator on an error of Save.
func FixHint(err error) string {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "free space on its file system"
	case errors.Is(err, ErrWriteHung):
		return "check the disk or mount of the data dir"
	}
	return cmp.Or(sandbox.WriteHint(err),
		"make it a directory that this process may write to, or choose another with "+naming.Choose("Config.DataDir", "--data-dir"))
}

// untilRestartNote is appended to the advice about a damaged file, which is checked only at the
// start.
const untilRestartNote = "; this warning stays until this peer restarts"

// quarantine renames the file, which is unusable because of the error why. It returns a warning and
// advice for an operator.
func (d *Dir) quarantine(why error) (warning, fix string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	warning = fmt.Sprintf("%s %v: this peer has forgotten its members and will use its seeds to find the cluster", d.path, why)
	kept, err := d.rotateDamaged()
	if err != nil {
		d.mayOverwrite = false
		return fmt.Sprintf("%s; it could not be renamed (%v)", warning, syscallError(err)), "move it away, or make the directory writable" + untilRestartNote
	}
	return fmt.Sprintf("%s; it is kept as %s", warning, kept), "delete that file when it is no longer needed" + untilRestartNote
}

// rotateDamaged renames the file to members.json.bad, after shifting older damaged files to .bad.1
// and so on. It returns the new path. The caller holds d.mu.
func (d *Dir) rotateDamaged() (string, error) {
	name := func(i int) string {
		if i == 0 {
			return d.path + ".bad"
		}
		return fmt.Sprintf("%s.bad.%d", d.path, i)
	}
	for i := maxDamagedFiles - 1; i > 0; i-- {
		if err := d.fs.Rename(name(i-1), name(i)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	if err := d.fs.Rename(d.path, name(0)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return name(0), nil
}

// syscallError returns the system's error without file names, which may be those of temporary
// files.
func syscallError(err error) error {
	if errno := syscall.Errno(0); errors.As(err, &errno) {
		return errno
	}
	return err
}
