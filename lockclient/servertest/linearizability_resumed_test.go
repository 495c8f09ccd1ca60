package servertest_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

// A proxyHolder holds locks like an agent's client: through lock clients that may be stopped,
// killed or replaced at any time. In between, it relies on the last known deadline.
type proxyHolder struct {
	random  testenv.Rand
	w       locktest.Env
	id      int
	history *history
	start   func() *lockclient.Client
	client  *lockclient.Client
	resumed int // how often a hold has outlived its client
}

// work acquires and releases locks until ctx is done.
func (p *proxyHolder) work(ctx context.Context, keys []string) {
	p.client = p.start()
	for ctx.Err() == nil {
		key := keys[p.random.IntN(len(keys))]
		secret := fmt.Sprint(p.random.Uint64())
		wait, cancel := context.WithTimeout(ctx, p.random.Duration(3*p.w.TTL))
		call := time.Now()
		l, err := p.client.Acquire(wait, key, lockclient.Resumable(secret))
		cancel()
		if err != nil {
			pause(ctx, p.random.Duration(p.w.TTL/4)+time.Millisecond)
			continue
		}
		o := operation{key: key, client: p.id, begin: true, fence: l.Fence()}
		p.history.add(o, call, time.Now())
		o.begin = false
		end := p.hold(ctx, l, secret)
		p.history.add(o, end, end)
	}
}

// hold keeps l across one or two restarts, and returns the time at which it stopped relying on the
// lock.
func (p *proxyHolder) hold(ctx context.Context, l *lockclient.Lock, secret string) time.Time {
	for range 1 + p.random.IntN(2) {
		pause(l.Context(), p.random.Duration(p.w.TTL/2))
		next := p.restart(ctx, l, secret)
		if next == nil {
			break
		}
		if next.Fence() != l.Fence() {
			p.w.T.Errorf("Resume changed the fence from %d to %d, want it unchanged", l.Fence(), next.Fence())
		}
		p.resumed++
		l = next
	}
	pause(l.Context(), p.random.Duration(p.w.TTL/4))
	end := time.Now()
	if deadline := l.Deadline(); deadline.Before(end) {
		end = deadline
	}
	_ = l.Release(context.WithoutCancel(ctx))
	return end
}

// restart replaces the client and resumes l on the new one. It returns nil if that fails.
func (p *proxyHolder) restart(ctx context.Context, l *lockclient.Lock, secret string) (next *lockclient.Lock) {
	switch old := p.client; p.random.IntN(3) {
	case 0:
		old.Abandon()
	case 1:
		_ = old.Close()
	default: // a rolling deploy: the old process calls Release after the new one has started
		defer old.Close()
		defer func() {
			if next != nil {
				_ = l.Release(ctx)
			}
		}()
	}
	away := p.random.Duration(p.w.TTL / 4)
	if p.random.IntN(5) == 0 {
		away = p.random.Duration(2 * p.w.TTL)
	}
	time.Sleep(away)
	p.client = p.start()
	// Keep trying past the deadline. Resume may succeed only if no other client has held the lock
	// since.
	attempts, cancel := context.WithTimeout(ctx, p.w.TTL)
	defer cancel()
	for attempts.Err() == nil {
		resumed, err := p.client.Resume(attempts, l.Name(), secret)
		if err == nil || errors.Is(err, lockclient.ErrNotHeld) {
			return resumed
		}
		pause(attempts, p.w.TTL/20)
	}
	return nil
}
