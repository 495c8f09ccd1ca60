//go:build linux

package main

import (
	"context"
	"io"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
	"github.com/peerhq/peer/cmd/peer/internal/output"
	"github.com/peerhq/peer/cmd/peer/internal/runner"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/testcluster/slow"
	"github.com/peerhq/peer/testcluster/testredis"
)

// A waiter exits on a signal, even if Redis is stalled, cut off or dead.
func TestLockSignalWhileWaitingForASickRedis(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for _, c := range []struct {
		name string
		hurt func(*testredis.Server)
	}{
		{"stalled", (*testredis.Server).Stall},
		{"cut off", (*testredis.Server).Cut},
		{"killed", (*testredis.Server).Kill},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := testredis.StartAny(t)
			t.Cleanup(r.Heal)
			client := lockClient(t, r)
			if _, err := client.Acquire(context.Background(), "demo"); err != nil {
				t.Fatal(err)
			}
			p := peerLock(t, r, "demo", "--", "true").realTimeouts().start()
			eventually(t, "it waits", func() bool { return len(inspect(t, client, "demo").Waiters) == 1 })
			eventually(t, "and knows it", func() bool { return r.Listeners() == 2 }) // else it ends with 69
			c.hurt(r)
			time.Sleep(100 * time.Millisecond) // the signal must end it before and after its client notices
			start := time.Now()
			_ = p.Process.Signal(syscall.SIGTERM)
			if got := p.code(); got != 128+int(syscall.SIGTERM) {
				t.Errorf("got code %d: %s", got, &p.errOut)
			}
			// A call may take 5 s. TestSignalWithSilentRedis of package runner has the exact time.
			checkPromptness(t, "the exit", time.Since(start), 4*time.Second)
		})
	}
}

// A lock that was handed over to a waiter is renewed like any other, beyond its short first lease and
// beyond a full TTL.
func TestLockHandedOverLasts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.StartAny(t)
	client := lockClient(t, r)
	first, err := client.Acquire(t.Context(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	second := peerLock(t, r, "--ttl", "6s", "--grace", "100ms", "demo", "--", "sh", "-c", "sleep 8; exit 3").start()
	eventually(t, "it waits", func() bool { return len(inspect(t, client, "demo").Waiters) == 1 })
	if err := first.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := second.code(); got != 3 {
		t.Errorf("the second one ends with %d: %s", got, &second.errOut)
	}
}

// A lock that is renewed while its COMMAND starts has a longer deadline than the
// guard was given, and the guard is told so at once.
func TestLockRenewedWhileItStarts(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	held, err := lockClient(t, testredis.StartAny(t)).Acquire(t.Context(), "demo")
	if err != nil {
		t.Fatal(err)
	}
	granted := held.Deadline()
	eventually(t, "it is renewed", func() bool { return held.Deadline().After(granted) })
	early := &staleDeadlineLock{Lock: held, before: time.Now().Add(4 * time.Second)} // the next renewal is after 5 s
	j := shellJob("demo", "sleep 5; exit 3")
	if code, _ := exit.CodeOf(j.Run(t.Context(), early, runner.Control{})); code != 3 {
		t.Errorf("COMMAND ended with %d, the lock with %v", code, held.Err())
	}
}

// A staleDeadlineLock returns outdated deadlines from its first call of Deadlines.
type staleDeadlineLock struct {
	*lockclient.Lock
	before time.Time
}

func (l *staleDeadlineLock) Deadlines(grace time.Duration) lockclient.Deadlines {
	if old := l.before; !old.IsZero() {
		l.before = time.Time{}
		return lockclient.Deadlines{Term: old, Kill: old, Hold: old}
	}
	return l.Lock.Deadlines(grace)
}

func shellJob(name, script string) *runner.Job {
	return &runner.Job{
		Name: name, TTL: lockclient.DefaultTTL, Grace: 100 * time.Millisecond, Path: "/bin/sh", Args: []string{"sh", "-c", script},
		Environ: os.Environ(), Out: &output.Printer{Stderr: io.Discard},
	}
}
