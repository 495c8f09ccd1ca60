//go:build unix

package cli

import (
	"os"
	"syscall"
)

// chownToDirOwner changes the owner and group of f to those of dir, if this process runs as root.
// The agent usually runs as the directory's owner, and must be able to read a key file that root
// creates there.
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
