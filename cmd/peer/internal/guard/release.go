//go:build unix

package guard

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// releaseTimeoutAfterTerm is how long a guard still tries to release the lock after it got TERM.
const releaseTimeoutAfterTerm = 2 * time.Second

// holdReleaser runs in the guard process, and releases the lock if the holder (the guard's parent,
// which acquired the lock) dies. The guard notices that death when the pipe from the holder closes.
// The releasing goroutine starts then, and ends when the lock is released, or with the process.
type holdReleaser struct {
	commandGone chan struct{}  // closed when nothing of the command is left
	released    chan struct{}  // closed when the release has ended; nil until startRelease
	sigterm     chan os.Signal // receives TERM
}

func newHoldReleaser() *holdReleaser {
	h := &holdReleaser{commandGone: make(chan struct{}), sigterm: make(chan os.Signal, 1)}
	signal.Notify(h.sigterm, syscall.SIGTERM)
	return h
}

// startRelease starts to release the lock after the holder's pipe was closed. It first
// waits until the holder is dead: an exiting process closes its files before it is gone. The
// holder is gone when the guard's parent process ID changes.
func (s *supervisor) startRelease() {
	if s.cmd.Hold.IsZero() {
		return
	}
	h := s.releaser
	h.released = make(chan struct{})
	go func() {
		defer close(h.released)
		for os.Getppid() == s.cmd.Holder {
			time.Sleep(time.Millisecond)
		}
		// The holder is dead, so there is no caller to report an error to.
		_ = s.cmd.Hold.Release(context.Background(), h.commandGone)
	}()
}

// awaitDismissOrRelease is called when no process of the command is left. It waits until the holder
// tells the guard to exit (orderDismiss) or dies, and in the latter case releases the lock. A
// holder that is suspended by SIGSTOP may still use the lock, so the guard keeps waiting for it.
func (s *supervisor) awaitDismissOrRelease(orders <-chan order) {
	if s.cmd.Hold.IsZero() && s.connFD < 0 {
		return
	}
	s.sendReport(report{Kind: reportGone})
	closeStdio() // a reader of the command's output must not wait for the holder
	if !s.holderDead {
		for o := range orders {
			if o.Kind == orderDismiss {
				return
			}
		}
		s.startRelease()
	}
	s.shutDownConn()
	s.awaitRelease()
}

// shutDownConn ends the connection to the agent, which then releases the lock. Closing it would not
// be enough: a daemon of the command, or a holder that got SIGSTOP, still has a copy.
func (s *supervisor) shutDownConn() {
	if s.connFD >= 0 {
		_ = unix.Shutdown(s.connFD, unix.SHUT_RDWR)
	}
}

// awaitRelease lets the release of a dead holder's lock proceed, and waits for it. It does
// nothing if the holder is alive. Call it only when no process of the command is left.
func (s *supervisor) awaitRelease() {
	if s.releaser.released == nil {
		return
	}
	closeStdio()
	close(s.releaser.commandGone)
	select {
	case <-s.releaser.released:
	case <-s.releaser.sigterm:
		select {
		case <-s.releaser.released:
		case <-time.After(releaseTimeoutAfterTerm):
		}
	}
}

// closeStdio replaces standard input, output and error by /dev/null: a program that reads
// the command's output must not wait until the guard has reached Redis.
func closeStdio() {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer null.Close()
	for fd := range 3 {
		_ = dup2(int(null.Fd()), fd)
	}
}
