//go:build unix

package secret

import (
	"io/fs"
	"syscall"
)

// hasPrivateMode reports whether only the owner has access to a file. If root owns the file, its
// group may also read it.
func hasPrivateMode(fi fs.FileInfo) bool {
	shared := fi.Mode().Perm() & 0o077 // the permissions of the group and of others
	if st, ok := fi.Sys().(*syscall.Stat_t); ok && st.Uid == 0 {
		shared &^= 0o040 // ignore the group's read permission
	}
	return shared == 0
}
