//go:build unix

package endpoint

import "golang.org/x/sys/unix"

// groupMayEnter reports whether the mode of dir lets the group gid search it. It is true if that is
// unknown.
func groupMayEnter(dir string, gid int) bool {
	var info unix.Stat_t
	if unix.Stat(dir, &info) != nil {
		return true
	}
	if int(info.Gid) == gid {
		return info.Mode&unix.S_IXGRP != 0
	}
	return info.Mode&unix.S_IXOTH != 0
}
