//go:build unix

package secret

import (
	"io/fs"
	"syscall"
)

func privateMode(fi fs.FileInfo) bool {
	shared := fi.Mode().Perm() & 0o077
	if st, ok := fi.Sys().(*syscall.Stat_t); ok && st.Uid == 0 {
		shared &^= 0o040
	}
	return shared == 0
}
