// Package restart lets a process that has never reached the agent tell a restart, which is worth
// waiting for, from a longer outage, in which calls must fail at once. It also defines how long a
// restart of the agent or Redis may take.
//
// The evidence is two modification times. That of the empty file SOCKET.alive is when an agent last
// served at the unix socket SOCKET. That of the socket itself is when the agent started or began to
// stop. The Python and Node clients read them too, so their meaning cannot change. They only decide
// whether a call retries. The existence of SOCKET.alive also keeps clients from trusting the port of
// a stopped agent; see IsStopped.
package restart

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/peerhq/peer/internal/base/neterr"
)

const aliveSuffix = ".alive"

// MarkAlive records that an agent is serving at socket.
func MarkAlive(socket string) error { return touch(socket+aliveSuffix, time.Now()) }

// MarkStopping records that the agent at socket has begun to stop.
func MarkStopping(socket string) error { return os.Chtimes(socket, time.Time{}, time.Now()) }

// touch sets the time of the file at path, which it creates if necessary. It replaces a symbolic
// link, and a file that another user's agent has left.
func touch(path string, at time.Time) error {
	info, err := os.Lstat(path)
	if err == nil && info.Mode().IsRegular() {
		err = os.Chtimes(path, at, at)
		if err == nil {
			return nil
		}
	}
	_ = os.Remove(path) // OpenFile fails if the file is still there
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	f.Close()
	return os.Chtimes(path, at, at)
}

// RanRecently reports whether an agent has served at socket within AgentWindow.
func RanRecently(socket string) bool {
	info, err := os.Stat(socket + aliveSuffix)
	return err == nil && modifiedWithin(info, AgentWindow)
}

// IsStopped reports whether an agent has served at socket before, but no longer does. dialErr is the
// result of connecting to socket. Any user may then be listening at that agent's TCP port.
func IsStopped(socket string, dialErr error) bool {
	_, err := os.Stat(socket + aliveSuffix)
	return err == nil && NoListener(dialErr)
}

// InTransition reports whether the agent at socket started, or began to stop, less than limit ago.
func InTransition(socket string, limit time.Duration) bool {
	info, err := os.Stat(socket)
	return err == nil && modifiedWithin(info, limit) && RanRecently(socket)
}

// modifiedWithin also limits times in the future, which appear when the clock is set back.
func modifiedWithin(info fs.FileInfo, limit time.Duration) bool {
	return time.Since(info.ModTime()).Abs() < limit
}

// NoListener reports whether err means that nothing listens at the agent's address.
func NoListener(err error) bool {
	return neterr.Refused(err) || errors.Is(err, fs.ErrNotExist)
}

// ConnectionCut reports whether the response was lost, so that the request may have had an effect.
func ConnectionCut(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || neterr.Reset(err)
}
