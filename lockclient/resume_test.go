package lockclient_test

import (
	"errors"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
)

func TestResume(t *testing.T) {
	inBubbleAndRealRedis(t, func(t *testing.T, w testEnv) {
		w = w.withLongTTL()
		ctx := t.Context()
		other := w.client("other")
		for name, kind := range map[string][]lockclient.Option{"alone": nil, "shared": {lockclient.Shared()}, "slots": {lockclient.Slots(2)}} {
			first := w.client("first")
			l, err := first.Acquire(ctx, name, append(kind, lockclient.Resumable("secret"))...)
			if err != nil {
				t.Fatal(err)
			}
			_ = first.Close()
			next := w.client("next")
			if _, err := next.Resume(ctx, name, "guess"); !errors.Is(err, lockclient.ErrNotHeld) {
				t.Errorf("%s: with another secret: %v", name, err)
			}
			resumed, err := next.Resume(ctx, name, "secret")
			if err != nil || resumed.Fence() != l.Fence() || resumed.TTL() != w.ttl {
				t.Fatalf("%s: resumed %v, %v", name, resumed, err)
			}
			if w.net != nil {
				time.Sleep(3 * w.ttl)
			}
			if _, err := other.TryAcquire(ctx, name); !errors.Is(err, lockclient.ErrHeld) {
				t.Errorf("%s: beside the resumed hold: %v", name, err)
			}
			if err := resumed.Release(ctx); err != nil {
				t.Errorf("%s: release: %v", name, err)
			}
			if _, err := next.Resume(ctx, name, "secret"); !errors.Is(err, lockclient.ErrNotHeld) {
				t.Errorf("%s: after the release: %v", name, err)
			}
			if _, err := other.TryAcquire(ctx, name); err != nil {
				t.Errorf("%s: after the release: %v", name, err)
			}
		}
	})
}

// A kept lock can be resumed until it is released, although Redis keeps it longer.
func TestResumeKept(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		ctx := t.Context()
		l, err := w.client("first").Acquire(ctx, "k", lockclient.Resumable("secret"))
		if err != nil {
			t.Fatal(err)
		}
		if err := l.AtLeast(time.Hour); err != nil {
			t.Fatal(err)
		}
		l.Abandon()
		next := w.client("next")
		if l, err = next.Resume(ctx, "k", "secret"); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(l.AtLeast(time.Hour), l.Release(ctx)); err != nil {
			t.Fatal(err)
		}
		if _, err := next.Resume(ctx, "k", "secret"); !errors.Is(err, lockclient.ErrNotHeld) {
			t.Errorf("resumed after the release: %v", err)
		}
		time.Sleep(59 * time.Minute)
		if _, err := next.TryAcquire(ctx, "k"); !errors.Is(err, lockclient.ErrHeld) {
			t.Errorf("within the hour: %v", err)
		}
	})
}

// The first client lives on. It must not free the resumed hold when its own copy expires, and
// the next must not give back the grants of the first, which it hears.
func TestResumeBesideTheFirstClient(t *testing.T) {
	inBubble(t, func(t *testing.T, w testEnv) {
		ctx := t.Context()
		first := w.client("first")
		next := w.client("next")
		l, err := first.Acquire(ctx, "k", lockclient.Resumable("secret"))
		if err != nil {
			t.Fatal(err)
		}
		l.DisableAutoRenew()
		resumed, err := next.Resume(ctx, "k", "secret")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(3*w.ttl, func() {
			if err := resumed.Release(ctx); err != nil {
				t.Errorf("the resumed hold: %v", err)
			}
		})
		if l, err = first.Acquire(ctx, "k"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * w.ttl)
		if err := l.Err(); err != nil {
			t.Errorf("the next hold of the first client: %v", err)
		}
	})
}
