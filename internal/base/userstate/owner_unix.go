//go:build unix

package userstate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// keyDirs returns the places for the key. They depend on no variable, so agents find each other
// whether a shell, cron or a test has started them. The key need not outlast a reboot, because it
// never leaves this host. /dev/shm is writable in a container with a read-only root.
func keyDirs() []string {
	name := fmt.Sprintf("peer-uid%d", os.Geteuid())
	return []string{filepath.Join("/tmp", name), filepath.Join("/dev/shm", name)}
}

// makePrivateDir creates dir, and fails unless only this user can change what is in it. The agent's
// socket may be there too, so others may enter it.
func makePrivateDir(dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil && !os.IsExist(err) {
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() || info.Mode()&0o022 != 0 || isForeign(info) {
		return fmt.Errorf("another user controls %s", dir)
	}
	return nil
}

// belongsToAnotherUser reports whether another ordinary user owns dir or, if it is missing, the
// directory in which it would be created.
func belongsToAnotherUser(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil {
		return dir != filepath.Dir(dir) && belongsToAnotherUser(filepath.Dir(dir))
	}
	return isForeign(info)
}

// isForbidden reports whether this user lacks the permission to write to dir, or to create it.
func isForbidden(dir string) bool {
	const mayWrite = 2 // W_OK, which package syscall does not export
	err := syscall.Access(dir, mayWrite)
	if errors.Is(err, fs.ErrNotExist) {
		return isForbidden(filepath.Dir(dir))
	}
	return errors.Is(err, fs.ErrPermission)
}

func isForeign(info fs.FileInfo) bool {
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	return owner != 0 && owner != os.Geteuid()
}
