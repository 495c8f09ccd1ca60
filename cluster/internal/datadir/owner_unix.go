//go:build unix

package datadir

import (
	"os"
	"path/filepath"
	"syscall"
)

// preserveOwner sets the owner of f, a temporary file that will be renamed to name. It copies the
// owner of name, or of the directory if name does not exist. It acts only as root, so that files
// written during one run as root stay readable for the agent's usual user. If chown fails, as on
// some network file systems, f is unchanged.
func preserveOwner(name string, f *os.File) {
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
