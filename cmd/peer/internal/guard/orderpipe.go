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

// drainOrders handles all orders that have been sent so far. If this process did not run for a
// while, it learns of them and of later events at once, and in any order.
func (s *supervisor) drainOrders(pipe *orderPipe, orders <-chan order) {
	for orders != nil && !pipe.empty() {
		select {
		case o, ok := <-orders:
			if !ok {
				return
			}
			s.handleOrder(o)
		case <-time.After(100 * time.Microsecond): // the reader is about to wait again
		}
	}
}

// An orderPipe is the pipe with the orders. Its one reader passes on all that it has before it
// reads again.
type orderPipe struct {
	file    *os.File
	waiting atomic.Bool // the reader has nothing, and takes nothing
}

func (b *orderPipe) Read(p []byte) (int, error) {
	b.waiting.Store(true)
	for !b.readable(-1) {
		time.Sleep(pollInterval)
	}
	b.waiting.Store(false)
	return b.file.Read(p)
}

// empty reports whether all orders that were sent before the call have been passed on.
func (b *orderPipe) empty() bool { return !b.readable(0) && b.waiting.Load() }

// readable waits up to ms milliseconds, -1 for ever, until a read would not block.
func (b *orderPipe) readable(ms int) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(b.file.Fd()), Events: unix.POLLIN}}, ms)
		if !errors.Is(err, syscall.EINTR) {
			return n > 0
		}
	}
}
