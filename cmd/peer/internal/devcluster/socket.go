package devcluster

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
)

// PrivateSocket returns a path for a unix socket in a new temporary directory, and a function that
// removes that directory. The path is empty if no socket can be created.
//
// Clients never search there, so they reach the socket only through the cluster's own port, which
// names it in a header, or through an explicit address.
func PrivateSocket() (path string, remove func()) {
	if runtime.GOOS == "windows" { // its sockets do not identify their caller
		return "", func() {}
	}
	return socketUnder(os.TempDir(), "/tmp") // TMPDIR may be too long for a socket
}

// socketUnder uses the first of parents in which a socket works.
func socketUnder(parents ...string) (path string, remove func()) {
	for _, parent := range parents {
		dir, err := os.MkdirTemp(parent, "peer-dev-")
		if err != nil {
			continue
		}
		path = filepath.Join(dir, "peer.sock")
		remove = func() { _ = os.RemoveAll(dir) }
		if filepath.IsAbs(path) && canListen(path) {
			return path, remove
		}
		remove()
	}
	return "", func() {}
}

// canListen does to path what the agent will do. Some shared file systems refuse one of the steps.
func canListen(path string) bool {
	l, err := net.Listen("unix", path)
	if err != nil {
		return false
	}
	defer l.Close()
	return os.Chmod(path, 0o666) == nil
}
