package unit

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/peerhq/peer/internal/base/hint"
)

// account is the user that the agent runs as. The zero value stands for root or an unknown user; no
// permissions are checked for it.
type account struct {
	name   string
	uid    int
	groups []string // group IDs
}

// lookupAccount returns the account with that user name or ID. The given groups, by name or ID, are
// added to the user's own.
func lookupAccount(name string, groups []string) account {
	u, err := user.Lookup(name)
	if err != nil {
		u, err = user.LookupId(name)
	}
	if err != nil {
		return account{}
	}
	a := account{name: u.Username}
	a.uid, _ = strconv.Atoi(u.Uid)
	a.groups, _ = u.GroupIds()
	a.groups = append(a.groups, u.Gid)
	for _, id := range groups {
		if g, err := user.LookupGroup(id); err == nil {
			id = g.Gid
		}
		a.groups = append(a.groups, id)
	}
	return a
}

// ownerOf returns the owner of the data directory. If there is no systemd unit to ask, the agent is
// assumed to run as that user.
func ownerOf(dataDir string) account {
	var st syscall.Stat_t
	if syscall.Stat(dataDir, &st) != nil {
		return account{}
	}
	return lookupAccount(fmt.Sprint(st.Uid), nil)
}

// unreadableFiles returns a message, with its fix, for each of files that the account cannot read.
func (a account) unreadableFiles(files []string) (problems []string) {
	if a.uid == 0 || a.uid == os.Geteuid() { // root can read everything, and this process has already read the files
		return nil
	}
	for _, file := range files {
		if fix := a.fixForUnreadable(file); fix != "" {
			problems = append(problems, fmt.Sprintf("the agent's user %s cannot read %s: %s", a.name, file, fix))
		}
	}
	return problems
}

// fixForUnreadable returns advice on how to make file readable for the account, or "" if it is readable.
func (a account) fixForUnreadable(file string) string {
	const (
		read  = 0o4
		enter = 0o1
	)
	file, _ = filepath.Abs(file)
	if fi, err := os.Stat(file); err != nil || !fi.Mode().IsRegular() {
		return ""
	}
	file = resolveSymlinks(file)
	for dir := filepath.Dir(file); dir != "/"; dir = filepath.Dir(dir) {
		if !a.hasPermission(enter, dir) {
			return fmt.Sprintf("move it to /etc/peer, or let %s enter %s", a.name, dir)
		}
	}
	if !a.hasPermission(read, file) {
		return hint.Line("chown %s %s", a.name, file)
	}
	return ""
}

// hasPermission reports whether the mode of path grants the account a permission, given as the bit for
// "others" (0o4 for read). It returns true if path has an ACL or cannot be examined.
func (a account) hasPermission(bit fs.FileMode, path string) bool {
	var st syscall.Stat_t
	if _, err := syscall.Getxattr(path, "system.posix_acl_access", nil); err == nil || syscall.Stat(path, &st) != nil {
		return true
	}
	switch {
	case int(st.Uid) == a.uid:
		bit <<= 6
	case slices.Contains(a.groups, fmt.Sprint(st.Gid)):
		bit <<= 3
	}
	return fs.FileMode(st.Mode)&bit != 0
}
