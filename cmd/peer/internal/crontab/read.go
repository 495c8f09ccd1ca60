package crontab

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/peerhq/peer/internal/base/textfile"
)

// A file that lacks its end may be half copied, and half a command can do harm. It counts as complete once it has not
// changed for settleTime, because some editors and templates write no final newline.
const (
	settleTime    = 2 * time.Second
	settlePoll    = 100 * time.Millisecond
	maxSettleWait = 10 * time.Second
)

var errUnsettled = errors.New("the file keeps changing")

const publicFix = "run `chmod 600` on it, and make the jobs' user its owner"

// Read parses the file at path, in order to run its jobs. A file that is refused has one mistake, and no jobs.
func Read(path string, h Host) File {
	file, isPublic := read(path, h)
	if isPublic {
		return refused("every user may write the file", publicFix)
	}
	return file
}

// Check is Read, but only gives advice on the file's mode, because a checkout in CI is often writable for all.
func Check(path string, h Host) File {
	file, isPublic := read(path, h)
	if isPublic {
		file.Advice = slices.Insert(file.Advice, 0, Mistake{Text: "every user may write the file, so `peer cron` would refuse it", Fix: publicFix})
	}
	return file
}

// read also reports whether every user may write the file.
func read(path string, h Host) (file File, isPublic bool) {
	c, err := readSettled(path)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	switch {
	case errors.Is(err, errUnsettled):
		return refused("the file keeps changing, and its end is missing", "write it under another name, and then rename it"), false
	case errors.Is(err, textfile.ErrTooLarge):
		return refused(fmt.Sprintf("the file is larger than %d MiB", MaxSize>>20), "move long commands into scripts"), false
	case err != nil:
		return refused(fmt.Sprintf("the file cannot be read (%v)", err), "check its path, and that this user may read it"), false
	}
	file = Parse(string(c.text), h)
	mode := c.info.Mode()
	if !mode.IsRegular() {
		return file, false
	}
	file.Version = Version{path, sha256.Sum256(c.text)}
	return file, mode&0o002 != 0 && runtime.GOOS != "windows" // Windows has no such modes
}

func refused(why, fix string) File {
	return File{Mistakes: []Mistake{{Text: why + ", so none of its jobs runs", Fix: fix}}}
}

// A Version identifies the text that a regular file had when it was read. It is zero for a pipe.
type Version struct {
	Path   string
	Digest [sha256.Size]byte
}

// HasChanged reports whether the file has another text now, or can no longer be read.
func (v Version) HasChanged() bool {
	if v.Path == "" {
		return false
	}
	c, err := readOnce(v.Path)
	return err != nil || sha256.Sum256(c.text) != v.Digest
}

// contents are what one read has found.
type contents struct {
	text []byte
	info fs.FileInfo // from after the read
}

func (c contents) mayBeHalfWritten() bool {
	return c.info.Mode().IsRegular() && !bytes.HasSuffix(c.text, []byte("\n")) && time.Since(c.info.ModTime()).Abs() < settleTime
}

func readSettled(path string) (contents, error) {
	for end := time.Now().Add(maxSettleWait); time.Now().Before(end); time.Sleep(settlePoll) {
		c, err := readOnce(path)
		if err != nil || !c.mayBeHalfWritten() {
			return c, err
		}
	}
	return contents{}, errUnsettled
}

func readOnce(path string) (c contents, err error) {
	f, err := os.Open(path)
	if err != nil {
		return c, err
	}
	defer f.Close()
	if c.text, err = textfile.Read(f, MaxSize); err != nil {
		return c, err
	}
	c.info, err = f.Stat()
	return c, err
}
