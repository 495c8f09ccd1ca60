//go:build unix

package runner

import (
	"context"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/locker"
)

// unresponsiveLocker is a Locker whose Redis does not answer until the channel is closed.
type unresponsiveLocker struct {
	locker.Locker
	answer <-chan struct{}
}

func (l unresponsiveLocker) Acquire(context.Context, locker.Request, locker.Observer) (locker.Hold, error) {
	<-l.answer
	return nil, context.Canceled
}

// A signal interrupts the wait for a lock, even if Redis is unresponsive and the waiter cannot
// leave the queue.
func TestSignalEndsTheWaitEvenIfRedisHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sigs := make(chan os.Signal, 1)
		sigs <- syscall.SIGTERM
		began := time.Now()
		_, err := NewAttempt(new(Spec), unresponsiveLocker{answer: t.Context().Done()}, AttemptOptions{}).Acquire(t.Context(), sigs)
		code, _ := exit.CodeOf(err)
		if took := time.Since(began); code != 143 || took != 500*time.Millisecond {
			t.Errorf("exit status %d after %v, want 143 after 500ms", code, took)
		}
	})
}
