// Package sandbox explains errors that the sandboxing options of a systemd unit cause, and names
// the unit setting that fixes each. It blames the sandbox for a path only if the mount table of
// this process confirms it. The package imports only the standard library, because agent/api uses
// it.
package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
)

// dropInInstruction begins the instruction for overriding a setting of the unit.
const dropInInstruction = "run `systemctl edit peer` and, under [Service], add"

// LowPortHint is the cause and the fix if a process may not listen on a port below 1024. It names
// two settings, because an ambient capability must also be in the bounding set, and the packaged
// unit empties that set.
const LowPortHint = "a port below 1024 needs the capability CAP_NET_BIND_SERVICE: " + dropInInstruction +
	" both AmbientCapabilities=CAP_NET_BIND_SERVICE and CapabilityBoundingSet=CAP_NET_BIND_SERVICE, or choose a higher port"

// PortHint returns LowPortHint if that explains err, an error of listening at addr. Otherwise it
// returns "".
func PortHint(addr string, err error) string {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(text)
	if runtime.GOOS == "linux" && errors.Is(err, syscall.EACCES) && port > 0 && port < 1024 {
		return LowPortHint
	}
	return ""
}

// ProtectHomeHint returns the cause and the fix for a path in a home directory.
func ProtectHomeHint(path string) string {
	return fmt.Sprintf("the unit's ProtectHome= hides %s: use a path in /etc/peer or /var/lib/peer, or %s ProtectHome=read-only", path, dropInInstruction)
}

// PrivateTmpHint returns the cause and the fix for a path in /tmp or /var/tmp.
func PrivateTmpHint(path string) string {
	return fmt.Sprintf("the unit's PrivateTmp= gives the agent its own private %s: use a path in /etc/peer, /var/lib/peer or /run/peer, or %s PrivateTmp=no",
		path, dropInInstruction)
}

// ProtectSystemHint returns the cause and the fix for a directory that is read-only.
func ProtectSystemHint(dir string) string {
	return fmt.Sprintf("the unit's ProtectSystem= makes %s read-only: create it for the agent's user, and %s ReadWritePaths=%[1]s", dir, dropInInstruction)
}

// Hint returns the cause and the fix if the sandbox causes err, an error of using path. Otherwise
// it returns "". For a failed write, path must be the directory that has to be writable.
func Hint(path string, err error) string {
	if err == nil || os.Getenv("INVOCATION_ID") == "" { // systemd sets it for each unit
		return ""
	}
	table, _ := os.ReadFile("/proc/self/mountinfo")
	path, _ = filepath.Abs(path)
	return hintFromMounts(string(table), path, err)
}

// WriteHint is like Hint for a failed write. It takes the path from err, which must wrap an
// *fs.PathError.
func WriteHint(err error) string {
	e, ok := errors.AsType[*fs.PathError](err)
	switch {
	case !ok:
		return ""
	case e.Op == "mkdir":
		return Hint(e.Path, err)
	}
	return Hint(filepath.Dir(e.Path), err)
}

// hintFromMounts implements Hint for an absolute path, given a mount table in the format of
// proc_pid_mountinfo(5).
func hintFromMounts(table, path string, err error) string {
	m := mountOf(table, path)
	missing := errors.Is(err, fs.ErrNotExist)
	readOnly := errors.Is(err, syscall.EROFS)
	refused := missing || readOnly || errors.Is(err, fs.ErrPermission)
	switch {
	case refused && InHome(m.point) && strings.Contains(m.root, "/inaccessible/"):
		return ProtectHomeHint(path)
	case missing && strings.Contains(m.root, "/systemd-private-"):
		return PrivateTmpHint(path)
	case readOnly && m.madeReadOnly:
		return ProtectSystemHint(path)
	}
	return ""
}

// Within reports whether path is one of dirs or lies below one.
func Within(path string, dirs ...string) bool {
	for _, dir := range dirs {
		if strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") {
			return true
		}
	}
	return false
}

// InHome reports whether ProtectHome= applies to path.
func InHome(path string) bool { return Within(path, "/home", "/root", "/run/user") }

// A mount is one line of the mount table.
type mount struct {
	root  string // the mounted directory, within its file system
	point string // where it is mounted
	// madeReadOnly is true if the mount is read-only but its file system is writable. After a disk
	// error, in contrast, the file system itself is read-only.
	madeReadOnly bool
}

// mountOf returns the mount that contains path. If two mounts have the same mount point, the later
// one hides the earlier.
func mountOf(table, path string) (m mount) {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) < 9 || !Within(path, fields[4]) || len(fields[4]) < len(m.point) {
			continue
		}
		mountOptions := fields[5]
		fileSystemOptions := fields[len(fields)-1]
		m = mount{
			root:         fields[3],
			point:        fields[4],
			madeReadOnly: strings.HasPrefix(mountOptions, "ro") && strings.HasPrefix(fileSystemOptions, "rw"),
		}
	}
	return m
}
