package doctor

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/diskqueue"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/base/sandbox"
	"github.com/peerhq/peer/internal/base/warning"
)

const (
	dataDirProbeTTL  = time.Second            // bounds the writes that readers of the status can cause
	dataDirProbeWait = 100 * time.Millisecond // the most that a slow disk may delay the status
)

// A DataDirProbe tests on demand whether the data dir is writable, so an idle agent writes nothing.
type DataDirProbe struct {
	Dir string // if empty, nothing is tested
	// WriteIsStuck, if set, reports whether one of the agent's own writes hangs. The test reaches only
	// the page cache, so it does not notice a disk that never syncs.
	WriteIsStuck func() bool

	disk    diskqueue.Queue
	expires time.Time // of warning; guarded by disk
	warning atomic.Pointer[api.Warning]
}

// Warning returns a warning if the directory cannot be written, or nil. If the disk is slow, it
// returns the previous result, until the test has taken diskqueue.Timeout.
func (p *DataDirProbe) Warning() *api.Warning {
	return p.probe(func() error { return writeTestFile(p.Dir, false) })
}

func (p *DataDirProbe) probe(write func() error) *api.Warning {
	if p.WriteIsStuck != nil && p.WriteIsStuck() {
		return dataDirWarning(cmp.Or(p.Dir, "data_dir"), diskqueue.ErrTimeout)
	}
	if p.Dir == "" {
		return nil
	}
	_ = p.disk.Do(dataDirProbeWait, func() error {
		if time.Now().After(p.expires) {
			p.warning.Store(dataDirWarning(p.Dir, write()))
			p.expires = time.Now().Add(dataDirProbeTTL)
		}
		return nil
	})
	if p.disk.IsStuck() {
		return dataDirWarning(p.Dir, diskqueue.ErrTimeout)
	}
	return p.warning.Load()
}

// checkDataDir tests whether the data dir is writable. otherUser is true if this process may be
// running as a different user than the agent.
func (d *diagnosis) checkDataDir(disk *diskqueue.Queue, dir string, otherUser bool) {
	if dir == "" {
		return
	}
	err := disk.Do(diskqueue.Timeout, func() error { return writeTestFile(dir, true) })
	if err == nil {
		d.addNote("data_dir", "%s is writable", dir)
		return
	}
	w := dataDirWarning(dir, err)
	if otherUser && errors.Is(err, fs.ErrPermission) {
		w.Fix = "if the agent runs as another user, run `peer doctor` as that user or with sudo; otherwise " + w.Fix
	}
	d.addFinding("settings", w.Code, w.Text, w.Fix)
}

// writeTestFile writes a temporary file in dir. With flush, it waits until the data is on disk.
func writeTestFile(dir string, flush bool) error {
	// A file without a name does not change the directory, which would make a running tar fail.
	f, err := createUnnamed(dir)
	if err == nil {
		return fillAndClose(f, flush)
	}
	// File systems refuse unnamed files with various errors, so only an ordinary file can tell.
	f, err = os.CreateTemp(dir, ".doctor-*")
	if err != nil {
		return err
	}
	return cmp.Or(fillAndClose(f, flush), os.Remove(f.Name()))
}

func fillAndClose(f *os.File, flush bool) error {
	_, err := f.Write(make([]byte, 4096)) // an empty file would succeed on a full disk
	if err == nil && flush {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

// dataDirWarning explains err, the result of a write in dir. It returns nil if err is nil.
func dataDirWarning(dir string, err error) *api.Warning {
	if err == nil {
		return nil
	}
	cause := text.OneLine(err)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		cause = dir + ": " + text.OneLine(pathErr.Err) // omits the test file's random name
	}
	return &api.Warning{Code: warning.DataDir, Text: "cannot write to data_dir: " + cause, Fix: dataDirFix(dir, err)}
}

func dataDirFix(dir string, err error) string {
	switch {
	case errors.Is(err, diskqueue.ErrTimeout):
		return "check the disk or mount of " + dir
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "free space on its file system"
	case errors.Is(err, fs.ErrNotExist):
		// The agent creates the directory when it starts. If it is missing, the likely cause is a
		// read-only file system, so suggest the fix for that.
		err = syscall.EROFS
	}
	return cmp.Or(sandbox.Hint(dir, err), "make "+dir+" a directory that the agent's user can write to")
}
