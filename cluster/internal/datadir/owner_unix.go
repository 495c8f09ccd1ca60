//go:build unix

package datadir

import (
	"os"
	"path/filepath"
	"syscall"
)

// keepOwner gives f, which is to replace name, the owner of name, or of its directory if
// there is no such file. Only root can: an agent that root runs once by hand leaves files
// that the agent's own user can read. Where even root may not, as on some network file
// systems, f stays as it is.
func keepOwner(name string, f *os.File) {
	if os.Geteuid() != 0 {
		return
	}
	fi, err := os.Stat(name)
	if err != nil {
		fi, err = os.Stat(filepath.Dir(name))
	}
	if err != nil {
		return
	}
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(int(st.Uid), int(st.Gid))
	}
}
