//go:build unix

package locker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/app/jobs/recorder"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

// unresponsiveHold is a Hold whose Redis does not answer until the channel is closed.
type unresponsiveHold struct {
	Hold
	expires time.Time
	answer  <-chan struct{}
	err     error
}

func (unresponsiveHold) Name() string { return "demo" }

func (h unresponsiveHold) Err() error { return h.err }

func (h unresponsiveHold) Deadlines(time.Duration) lockclient.Deadlines {
	return lockclient.Deadlines{Hold: h.expires}
}

func (h unresponsiveHold) Release(context.Context) error {
	<-h.answer
	return nil
}

// An unresponsive Redis delays peer's exit by less than a second. peer never waits for the release
// beyond the end of the lease.
func TestHungRedisDelaysExitOnlyBriefly(t *testing.T) {
	for lease, want := range map[time.Duration]time.Duration{
		time.Minute:            900 * time.Millisecond,
		100 * time.Millisecond: 400 * time.Millisecond,
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := release(unresponsiveHold{expires: began.Add(lease), answer: t.Context().Done()}, ReleaseTimeout, recorder.New(), nil)
			if err == nil || !strings.Contains(err.Error(), "no answer") {
				t.Errorf("with a lease of %v: release = %v, want a \"no answer\" error", lease, err)
			}
			retry.WaitAtMost(CloseTimeout, func() { <-t.Context().Done() })
			if took := time.Since(began); took != want {
				t.Errorf("with a lease of %v: release took %v, want %v", lease, took, want)
			}
		})
	}
}

// `peer elect` releases a lock when COMMAND ends, and again when its leadership ends. If the first
// release still hangs, the second must not wait for it.
func TestSecondReleaseDoesNotWaitForAHungRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		err := release(unresponsiveHold{answer: ctx.Done(), err: lockclient.ErrReleased}, ReleaseTimeout, recorder.New(), nil)
		if took := time.Since(began); !errors.Is(err, lockclient.ErrReleased) || took != 0 {
			t.Errorf("release = %v after %v, want ErrReleased at once", err, took)
		}
	})
}

func TestAwaitReleaseOutlastsAStallButNotAFreeze(t *testing.T) {
	for stall, want := range map[time.Duration]time.Duration{1900 * time.Millisecond: 1900 * time.Millisecond, time.Minute: 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), stall)
			defer cancel()
			began := time.Now()
			AwaitRelease(unresponsiveHold{answer: ctx.Done(), err: lockclient.ErrReleased})
			if took := time.Since(began); took != want {
				t.Errorf("AwaitRelease took %v in a stall of %v, want %v", took, stall, want)
			}
		})
	}
}

// `peer redis switch` holds writes back for up to two seconds, and exiting would drop the release.
func TestDirectReleaseOutlastsASwitch(t *testing.T) {
	for _, tt := range []struct {
		cfg          lockclient.Config
		wantReleased bool
	}{
		{lockclient.Config{URL: "redis+sentinel://a,b,c/main"}, true},
		{lockclient.Config{URL: "redis://proxy", MajorityOf: 3}, true},
		{lockclient.Config{URL: "redis://single", MajorityOf: 1}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			pause, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
			defer cancel()
			locks := redisLocker{history: recorder.New(), releaseTimeout: directReleaseTimeout(tt.cfg)}
			err := locks.Release(unresponsiveHold{expires: time.Now().Add(time.Minute), answer: pause.Done()})
			if (err == nil) != tt.wantReleased {
				t.Errorf("with %s, Release = %v, want success: %v", tt.cfg.URL, err, tt.wantReleased)
			}
		})
	}
}
