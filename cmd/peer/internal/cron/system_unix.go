//go:build unix

package cron

import (
	"context"
	"io"
	"log/syslog"
	"os"
	"syscall"

	"github.com/peerhq/peer/cmd/peer/internal/locker"
	"github.com/peerhq/peer/lockclient"
)

// inheritedFile returns the descriptor fd, and keeps the job from inheriting it under that number.
func inheritedFile(fd int) *os.File {
	syscall.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), "output")
}

// lockFile waits until no other process has f locked. Where the system cannot lock f, it does nothing.
func lockFile(f *os.File) (unlock func()) {
	set := func(kind int16) { _ = syscall.FcntlFlock(f.Fd(), syscall.F_SETLKW, &syscall.Flock_t{Type: kind}) }
	set(syscall.F_WRLCK)
	return func() { set(syscall.F_UNLCK) }
}

// openSyslog connects to this host's syslog. Tests name a socket of their own, so that they leave the host's log alone.
func openSyslog() (io.WriteCloser, error) {
	const priority = syslog.LOG_CRON | syslog.LOG_WARNING
	if socket := os.Getenv("PEER_TEST_SYSLOG"); socket != "" {
		return syslog.Dial("unixgram", socket, priority, syslogTag)
	}
	return syslog.New(priority, syslogTag)
}

func openDeclarations(ctx context.Context, connector locker.Connector) (locker.Locker, error) {
	return locker.Open(ctx, connector, locker.Request{TTL: lockclient.DefaultTTL}, nil)
}
