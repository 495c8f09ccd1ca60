//go:build unix

package datadir

import (
	"os"
	"path/filepath"
	"syscall"
)

// preserveOwner gives f, which will replace the file name, the owner of that file, or of its
// directory if the file does not exist. It acts only as root, so that an agent that is run once
// as root leaves files that the agent's usual user can read. If chown fails, as on some network
// file systems, f is unchanged.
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
