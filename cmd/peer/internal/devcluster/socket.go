//go:build unix

package devcluster

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/restart"
)

const socketName = "peer.sock"

// DefaultSocket returns a path at which this user's clients look for their agent, if the system's agent
// has stopped and they therefore distrust the default port. Otherwise, or if another agent has such a
// socket, it returns "". The path is never that of the system's socket, which all users trust.
func DefaultSocket() string { return defaultSocket(api.SocketDirs) }

func defaultSocket(socketDirs func() []string) string {
	dirs := socketDirs()
	system := filepath.Join(dirs[0], socketName)
	hasAgent := func(dir string) bool { return hasListener(filepath.Join(dir, socketName)) }
	if !restart.IsStopped(system, tryDial(system)) || slices.ContainsFunc(dirs[1:], hasAgent) {
		return ""
	}
	for _, dir := range dirs[1:] {
		// socketDirs omits a directory that another user has created in the meantime.
		if os.MkdirAll(dir, 0o755) == nil && slices.Contains(socketDirs(), dir) && canListenIn(dir) {
			return filepath.Join(dir, socketName)
		}
	}
	return ""
}

// PrivateSocket returns a path for the unix socket of the cluster that serves HTTP at addr, and a
// function to call once the cluster has stopped. The path is in a temporary directory that only this
// user can enter, or empty if no socket can be created.
//
// Clients never search there, so they reach the socket only through the cluster's own port, which
// names it in a header, or through an explicit address.
func PrivateSocket(addr string) (path string, cleanUp func()) {
	parents := []string{os.TempDir(), "/tmp"} // TMPDIR may be too long for a socket
	path = stableSocket(addr, parents...)
	if path != "" {
		// The agent removes the socket. The directory stays, because another copy may be using it by
		// then, and because no other user must take its name while clients are still retrying.
		return path, func() {}
	}
	return socketUnder(parents...)
}

// stableSocket returns the same path for every start with this user and addr, or "" if that path is
// unsafe or in use. A lock's holder keeps retrying the socket that granted the lock, so only there can
// it learn that a restart has freed the lock.
func stableSocket(addr string, parents ...string) string {
	tcp, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil || tcp.Port == 0 {
		return ""
	}
	for _, parent := range parents {
		dir := filepath.Join(parent, fmt.Sprintf("peer-dev-%d-%s-%d", os.Geteuid(), tcp.IP, tcp.Port))
		if !filepath.IsAbs(dir) {
			continue
		}
		err := os.Mkdir(dir, 0o700)
		if err != nil && !os.IsExist(err) {
			continue
		}
		path := filepath.Join(dir, socketName)
		if !isPrivate(dir) || hasListener(path) {
			return ""
		}
		if canListenIn(dir) {
			return path
		}
		_ = os.Remove(dir) // fails unless it is empty
	}
	return ""
}

// isPrivate reports whether dir is a directory, and not a link, that only this user can enter.
func isPrivate(dir string) bool {
	info, err := os.Lstat(dir)
	if err != nil || !info.IsDir() || info.Mode().Perm() != 0o700 {
		return false
	}
	return int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}

func hasListener(path string) bool { return tryDial(path) == nil }

func tryDial(path string) error {
	conn, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		conn.Close()
	}
	return err
}

// socketUnder creates a directory with a random name in the first of parents in which a socket works.
func socketUnder(parents ...string) (path string, remove func()) {
	for _, parent := range parents {
		dir, err := os.MkdirTemp(parent, "peer-dev-")
		if err != nil {
			continue
		}
		path = filepath.Join(dir, socketName)
		remove = func() { _ = os.RemoveAll(dir) }
		if filepath.IsAbs(path) && canListen(path) {
			return path, remove
		}
		remove()
	}
	return "", func() {}
}

// canListenIn tries another name of the same length, so as not to disturb a copy that is just starting.
func canListenIn(dir string) bool {
	return canListen(filepath.Join(dir, rand.Text()[:len(socketName)]))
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
