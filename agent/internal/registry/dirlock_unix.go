//go:build unix

package registry

import (
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// lockDir locks the directory dir until the result is closed or this process exits. If
// another agent holds the lock, lockDir waits for dirLockWait, because that agent may
// be exiting, and then returns errDirLocked. If dir cannot be locked at all, it
// succeeds without a lock.
func lockDir(dir string) (io.Closer, error) {
	f, err := os.Open(dir)
	if err != nil {
		return io.NopCloser(nil), nil // the first write to the directory reports the error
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
