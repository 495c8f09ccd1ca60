//go:build unix

package cli

import (
	"os"
	"syscall"
)

// chownToDirOwner gives f the owner and group of dir if this process runs as root. The agent usually
// runs as another user, and must be able to read a key in its directory.
func chownToDirOwner(dir string, f *os.File) error {
	if os.Geteuid() != 0 {
		return nil
	}
	fi, err := os.Stat(dir)
	if err != nil {
		return err
	}
	st, ok := fi.Sys().(*syscall.Stat_t)
	if !ok {
		return nil
	}
	return f.Chown(int(st.Uid), int(st.Gid))
}
