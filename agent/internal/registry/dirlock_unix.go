//go:build unix

package registry

import (
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// lockDir locks the data dir called dir until the result is closed or this process ends. It
// fails with errClaimed if another agent has it, also after a moment, in which the one
// before this may still end. Where a directory cannot be locked, it does without.
func lockDir(dir string) (io.Closer, error) {
	f, err := os.Open(dir)
	if err != nil {
		return io.NopCloser(nil), nil // what is wrong with it is told when something is saved
	}
	for end := time.Now().Add(dirLockWait); ; time.Sleep(10 * time.Millisecond) {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return f, nil
		}
		if time.Now().After(end) {
			f.Close()
			return nil, errDirLocked
		}
	}
}
