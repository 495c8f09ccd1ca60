package lockclient_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

func TestFencedValueIsWrittenInTheOrderOfTheGrants(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		useJobRecord(t, w.WithLongTTL().Client("a"))
		if left := w.Admin().PTTL(t.Context(), "peer:{backup}:j").Val(); left <= 0 || left > time.Hour {
			t.Errorf("the record expires in %v, want within its lifetime of 1h", left)
		}
	})
}

func TestFencedValueWorksUnderTheManualsACL(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	s := locktest.StartRedis(t)
	cfg := lockclient.Config{URL: "redis://" + s.Addr}
	locktest.WithLimitedUser(t, locktest.MinimalRights(t), s)(&cfg)
	useJobRecord(t, locktest.Started(t, cfg))
}

// useJobRecord lets two runs of the job "backup" write its record, in and out of turn.
func useJobRecord(t *testing.T, c *lockclient.Client) {
	calls := lockclient.Private(private.LockOptions{})
	wantRecord := func(when, want string) lockclient.Info {
		t.Helper()
		record, lock, now, err := calls.ReadFencedValue(t.Context(), c, "backup")
		if err != nil || record != want || time.Since(now).Abs() > time.Minute {
			t.Fatalf("%s: ReadJob = %q at %v, %v; want %q at the present time", when, record, now, err, want)
		}
		return lock
	}
	write := func(who string, fence uint64, record string, want error) {
		t.Helper()
		update := private.FencedValue{Fence: fence, Text: record, Lifetime: time.Hour, IsEnd: strings.HasSuffix(record, "has ended")}
		if err := calls.WriteFencedValue(t.Context(), c, "backup", update); !errors.Is(err, want) {
			t.Fatalf("the write of %s = %v, want %v", who, err, want)
		}
	}
	release := func(l *lockclient.Lock) {
		t.Helper()
		if err := l.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	write("a run that never held the lock", 1, "invented", lockclient.ErrNotHeld)
	wantRecord("before any run", "")

	first := locktest.Hold(t, c, "backup")
	write("a run with a later fence", first.Fence()+1, "invented", lockclient.ErrNotHeld)
	write("the holder", first.Fence(), "first has begun", nil)
	if lock := wantRecord("during the first run", "first has begun"); len(lock.Holds) != 1 || lock.Holds[0].Fence != first.Fence() {
		t.Errorf("the holds beside the record = %+v, want the fence %d", lock.Holds, first.Fence())
	}
	release(first)
	write("the last run, without the lock", first.Fence(), "first has ended", nil)
	wantRecord("after the first run", "first has ended")

	second := locktest.Hold(t, c, "backup")
	write("the next holder", second.Fence(), "second has begun", nil)
	write("an overtaken run", first.Fence(), "stale", lockclient.ErrNotHeld)
	release(second)
	write("an overtaken run, once the lock is free", first.Fence(), "stale", lockclient.ErrNotHeld)
	write("the end of an overtaken run", first.Fence(), "first has ended", lockclient.ErrNotHeld)
	wantRecord("after the second run", "second has begun")

	// Redis has returned with a snapshot from before the third run.
	third := locktest.Hold(t, c, "backup")
	release(third)
	write("a start without the lock", third.Fence(), "third has begun", lockclient.ErrNotHeld)
	write("an end without its start", third.Fence(), "third has ended", nil)
	wantRecord("after the third run", "third has ended")
	if locks, err := c.List(t.Context()); err != nil || len(locks) != 0 {
		t.Errorf("List = %v, %v, want the record left out", locks, err)
	}
}
