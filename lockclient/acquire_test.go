package lockclient_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testredis"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// When a wait times out, the error says whether the lock was held or Redis was unresponsive.
func TestTimeoutErrorDistinguishesHeldLockFromUnavailableRedis(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	r := testredis.Start(t)
	t.Cleanup(r.Heal)
	w := locktest.Env{T: t, Redis: r, TTL: 3 * time.Second}
	a := w.Client("a")
	b := w.Client("b")
	locktest.Hold(t, a, "demo", lockclient.WithTTL(time.Minute))
	enough := errors.New("enough")
	wait := func(c *lockclient.Client, after time.Duration, opts ...lockclient.Option) error {
		ctx, cancel := context.WithTimeoutCause(t.Context(), after, enough)
		defer cancel()
		_, err := c.Acquire(ctx, "demo", opts...)
		if !errors.Is(err, enough) {
			t.Errorf("Acquire with a timeout of %v = %v, want it to wrap the context's cause", after, err)
		}
		return err
	}

	var held *lockclient.HeldError
	if err := wait(b, 3*time.Second, lockclient.WithTTL(time.Minute)); !errors.As(err, &held) || held.Holder.Node != "a" || held.Position != 1 || errors.Is(err, lockclient.ErrUnavailable) {
		t.Errorf(`Acquire that timed out on a held lock = %v, want only a HeldError with holder "a" and queue position 1`, err)
	}

	// At the timeout, the last reply is older than the waiter's claim period.
	silent := make(chan error, 1)
	waits := make(chan lockclient.Waiting, 9)
	go func() { silent <- wait(b, 3*time.Second, lockclient.OnWait(func(w lockclient.Waiting) { waits <- w })) }()
	locktest.ReceiveWithin(t, 20*time.Second, "the first OnWait call", waits)
	r.Stall()
	if err := locktest.ReceiveWithin(t, 20*time.Second, "the waiting Acquire to return", silent); !errors.Is(err, lockclient.ErrUnavailable) || errors.Is(err, lockclient.ErrHeld) {
		t.Errorf("Acquire that timed out after Redis stopped responding = %v, want ErrUnavailable and not ErrHeld", err)
	}

	// This client has never received a reply.
	if err := wait(w.Client("c"), 500*time.Millisecond); !errors.Is(err, lockclient.ErrUnavailable) || errors.Is(err, lockclient.ErrHeld) {
		t.Errorf("Acquire without a reply from Redis = %v, want ErrUnavailable", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := b.Acquire(ctx, "demo"); !errors.Is(err, context.Canceled) || errors.Is(err, lockclient.ErrUnavailable) {
		t.Errorf("cancelled Acquire = %v, want only context.Canceled", err)
	}
}
