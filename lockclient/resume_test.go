package lockclient_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

func TestResumeNeedsTheSecretAndKeepsTheFenceAndTTL(t *testing.T) {
	locktest.InBubbleAndRealRedis(t, func(t *testing.T, w locktest.Env) {
		w = w.WithLongTTL()
		ctx := t.Context()
		other := w.Client("other")
		for name, kind := range map[string][]lockclient.Option{"alone": nil, "shared": {lockclient.Shared()}, "slots": {lockclient.Slots(2)}} {
			first := w.Client("first")
			l, err := first.Acquire(ctx, name, append(kind, lockclient.Resumable("secret"))...)
			if err != nil {
				t.Fatal(err)
			}
			_ = first.Close()
			next := w.Client("next")
			if _, err := next.Resume(ctx, name, "guess"); !errors.Is(err, lockclient.ErrNotHeld) {
				t.Errorf("%s: Resume with the wrong secret = %v, want ErrNotHeld", name, err)
			}
			resumed, err := next.Resume(ctx, name, "secret")
			if err != nil || resumed.Fence() != l.Fence() || resumed.TTL() != w.TTL {
				t.Fatalf("%s: Resume = %v, %v, want the original fence and TTL", name, resumed, err)
			}
			if w.Net != nil {
				time.Sleep(3 * w.TTL)
			}
			if _, err := other.TryAcquire(ctx, name); !errors.Is(err, lockclient.ErrHeld) {
				t.Errorf("%s: TryAcquire of the resumed lock = %v, want ErrHeld", name, err)
			}
			if err := resumed.Release(ctx); err != nil {
				t.Errorf("%s: Release failed: %v", name, err)
			}
			if _, err := next.Resume(ctx, name, "secret"); !errors.Is(err, lockclient.ErrNotHeld) {
				t.Errorf("%s: Resume after Release = %v, want ErrNotHeld", name, err)
			}
			if _, err := other.TryAcquire(ctx, name); err != nil {
				t.Errorf("%s: TryAcquire after Release failed: %v", name, err)
			}
		}
	})
}

// A lock with AtLeast can be resumed before its release but not after, even though its key remains.
func TestLockWithMinimumHoldTimeCannotBeResumedAfterRelease(t *testing.T) {
	locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
		ctx := t.Context()
		l, err := w.Client("first").Acquire(ctx, "k", lockclient.Resumable("secret"))
		if err != nil {
			t.Fatal(err)
		}
		if err := l.AtLeast(time.Hour); err != nil {
			t.Fatal(err)
		}
		l.Abandon()
		next := w.Client("next")
		if l, err = next.Resume(ctx, "k", "secret"); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(l.AtLeast(time.Hour), l.Release(ctx)); err != nil {
			t.Fatal(err)
		}
		if _, err := next.Resume(ctx, "k", "secret"); !errors.Is(err, lockclient.ErrNotHeld) {
			t.Errorf("Resume after Release = %v, want ErrNotHeld", err)
		}
		time.Sleep(59 * time.Minute)
		if _, err := next.TryAcquire(ctx, "k"); !errors.Is(err, lockclient.ErrHeld) {
			t.Errorf("TryAcquire within the AtLeast period = %v, want ErrHeld", err)
		}
	})
}

// A lock is resumed while its first client is still running. That client loses the lock, and cannot
// renew or release it even before it is notified.
func TestResumeTakesTheLockFromTheFirstClient(t *testing.T) {
	for _, mode := range locktest.LockModes {
		for _, story := range []string{"is told", "renews", "releases", "resumes itself"} {
			t.Run(mode.Name+"/"+story, func(t *testing.T) {
				locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
					ctx := t.Context()
					first := w.Client("first")
					next := w.Client("next")
					l := locktest.Hold(t, first, "k", append(slices.Clone(mode.Options), lockclient.Resumable("secret"))...)
					switch story {
					case "is told":
						time.Sleep(time.Second) // lets the first client subscribe
					case "resumes itself":
						next = first
					}
					resumed := locktest.Must[*lockclient.Lock](t)(next.Resume(ctx, "k", "secret"))
					var err error
					switch story {
					case "renews":
						err = l.Renew(ctx)
					case "releases":
						err = l.Release(ctx)
					default:
						time.Sleep(time.Millisecond)
						if err = l.Err(); !errors.Is(err, lockclient.ErrStolen) || !strings.Contains(err.Error(), "resumed") {
							t.Errorf(`the first client's Lock.Err() after another client resumed the lock = %v, want ErrStolen with "resumed" in its text`, err)
						}
					}
					if !errors.Is(err, lockclient.ErrLost) {
						t.Errorf("the first client's error after another client resumed the lock = %v, want ErrLost", err)
					}
					time.Sleep(3 * w.TTL)
					if _, err := w.Client("third").TryAcquire(ctx, "k"); !errors.Is(err, lockclient.ErrHeld) {
						t.Errorf("TryAcquire of the resumed lock by a third client = %v, want ErrHeld", err)
					}
					if err := resumed.Release(ctx); err != nil {
						t.Errorf("Release of the resumed lock failed: %v", err)
					}
				})
			})
		}
	}
}

// A full Redis refuses new locks, but lets a restarted process resume its own.
func TestResumeWorksWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	s := locktest.StartRedis(t)
	for _, mode := range locktest.LockModes {
		locktest.Hold(t, s.Client(t), mode.Name, append(slices.Clone(mode.Options), lockclient.Resumable("secret"))...).Abandon()
	}
	s.Do("CONFIG", "SET", "maxmemory", "1")
	for _, mode := range locktest.LockModes {
		if _, err := s.Client(t).Resume(t.Context(), mode.Name, "secret"); err != nil {
			t.Error(err)
		}
	}
}

// When several clients resume the same lock, only one keeps it. Dials take 20 ms, so the calls race
// with the earlier clients' subscriptions.
func TestCompetingResumesLeaveOneHolder(t *testing.T) {
	slowDial := func(cfg *lockclient.Config) {
		dial := cfg.Dial
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			time.Sleep(20 * time.Millisecond)
			return dial(ctx, network, addr)
		}
	}
	for _, mode := range locktest.LockModes {
		for _, gap := range []time.Duration{0, time.Millisecond, 15 * time.Millisecond, 50 * time.Millisecond} {
			t.Run(fmt.Sprint(mode.Name, "/", gap), func(t *testing.T) {
				locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
					locktest.Hold(t, w.Client("first"), "k", append(slices.Clone(mode.Options), lockclient.Resumable("secret"))...).Abandon()
					locks := make([]*lockclient.Lock, 5)
					var calls sync.WaitGroup
					for i := range locks {
						calls.Go(func() {
							c := w.Client(fmt.Sprint("worker", i), slowDial)
							_, _ = c.Inspect(t.Context(), "k")
							time.Sleep(time.Duration(i) * gap)
							var err error
							locks[i], err = c.Resume(t.Context(), "k", "secret")
							if err != nil {
								t.Error(err)
							}
						})
					}
					calls.Wait()
					time.Sleep(time.Millisecond)
					if valid := slices.DeleteFunc(locks, func(l *lockclient.Lock) bool { return !l.Valid() }); len(valid) != 1 {
						t.Errorf("%d locks are valid after concurrent Resume calls, want exactly 1", len(valid))
					}
				})
			})
		}
	}
}

func TestResumeWorksWithoutPubSubChannels(t *testing.T) {
	t.Parallel()
	s := locktest.StartRedis(t)
	s.Need("6.2")
	s.Do("ACL", "SETUSER", "default", "resetchannels")
	for _, mode := range locktest.LockModes {
		locktest.Hold(t, s.Client(t), mode.Name, append(slices.Clone(mode.Options), lockclient.Resumable("secret"))...).Abandon()
		if _, err := s.Client(t).Resume(t.Context(), mode.Name, "secret"); err != nil {
			t.Error(err)
		}
	}
}
