//go:build unix

package guard

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// drainOrders handles all pending orders: the messages that the lock holder, this process's parent,
// has sent. If this process was stalled, select finds an order and a later event ready together and
// picks one at random. Calling drainOrders before handling the event restores their sequence.
func (s *supervisor) drainOrders(pipe *orderPipe, orders <-chan order) {
	for orders != nil && !pipe.empty() {
		select {
		case o, ok := <-orders:
			if !ok {
				return
			}
			s.handleOrder(o)
		case <-time.After(100 * time.Microsecond): // no order is pending; check the pipe again
		}
	}
}

// An orderPipe is the read end of the pipe from the holder. Its single reader goroutine
// delivers all orders that it has buffered before it calls Read again.
type orderPipe struct {
	file    *os.File
	waiting atomic.Bool // the reader is blocked in Read, and so has no undelivered order
}

func (b *orderPipe) Read(p []byte) (int, error) {
	b.waiting.Store(true)
	for !b.readable(-1) {
		time.Sleep(pollInterval)
	}
	b.waiting.Store(false)
	return b.file.Read(p)
}

// empty reports whether all orders that were sent before the call have been delivered.
func (b *orderPipe) empty() bool { return !b.readable(0) && b.waiting.Load() }

// readable reports whether a read would not block, waiting up to ms milliseconds (-1: forever).
func (b *orderPipe) readable(ms int) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(b.file.Fd()), Events: unix.POLLIN}}, ms)
		if !errors.Is(err, syscall.EINTR) {
			return n > 0
		}
	}
}
