//go:build unix

package runner

import (
	"context"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/lockclient"
)

// unresponsiveLocker is a Locker whose Redis does not answer until the channel is closed.
type unresponsiveLocker struct {
	Locker
	answer <-chan struct{}
}

func (unresponsiveLocker) history() *recorder { return nil }

func (l unresponsiveLocker) acquire(context.Context, *Job) (Hold, error) {
	<-l.answer
	return nil, context.Canceled
}

// unresponsiveHold is a Hold whose Redis does not answer until the channel is closed.
type unresponsiveHold struct {
	Hold
	expires time.Time
	answer  <-chan struct{}
}

func (unresponsiveHold) Name() string { return "demo" }

func (unresponsiveHold) Err() error { return nil }

func (h unresponsiveHold) Deadlines(time.Duration) lockclient.Deadlines {
	return lockclient.Deadlines{Hold: h.expires}
}

func (h unresponsiveHold) Release(context.Context) error {
	<-h.answer
	return nil
}

// A silent Redis delays the exit after COMMAND by less than a second, and never beyond the lease.
func TestExitWithSilentRedis(t *testing.T) {
	for lease, want := range map[time.Duration]time.Duration{
		time.Minute:            900 * time.Millisecond,
		100 * time.Millisecond: 400 * time.Millisecond,
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := new(Job).release(unresponsiveHold{expires: began.Add(lease), answer: t.Context().Done()})
			if err == nil || !strings.Contains(err.Error(), "no answer") {
				t.Errorf("lease %v: got %v, want no answer", lease, err)
			}
			runWithTimeout(closeTimeout, func() { <-t.Context().Done() })
			if took := time.Since(began); took != want {
				t.Errorf("lease %v: took %v, want %v", lease, took, want)
			}
		})
	}
}

// A signal ends the wait for a lock, although a silent Redis keeps the waiter in its queue.
func TestSignalWithSilentRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sigs := make(chan os.Signal, 1)
		sigs <- syscall.SIGTERM
		began := time.Now()
		_, err := new(Job).Acquire(t.Context(), unresponsiveLocker{answer: t.Context().Done()}, sigs)
		code, _ := exit.CodeOf(err)
		if took := time.Since(began); code != 143 || took != 500*time.Millisecond {
			t.Errorf("got code %d after %v, want 143 after 500ms", code, took)
		}
	})
}

func TestExitTimeoutOnlyGrows(t *testing.T) {
	for value, want := range map[string]time.Duration{"": time.Second, "soon": time.Second, "1ms": time.Second, "1m": time.Minute} {
		t.Setenv("PEER_TEST_EXIT_TIMEOUT", value)
		if got := extendTimeoutInTests(time.Second); got != want {
			t.Errorf("%q: got %v, want %v", value, got, want)
		}
	}
}
