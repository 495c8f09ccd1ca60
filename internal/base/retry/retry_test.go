package retry_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/base/retry"
)

func TestBackoffDoublesUpToMaximum(t *testing.T) {
	b := retry.Backoff{First: time.Second, Max: 30 * time.Second}
	for failures, want := range map[int]time.Duration{0: time.Second, 1: 2 * time.Second, 4: 16 * time.Second, 5: b.Max, 1 << 30: b.Max} {
		if got := b.Delay(failures); got != want {
			t.Errorf("Delay(%d) = %v, want %v", failures, got, want)
		}
		if got := b.Jittered(failures); got < want/2 || got > want {
			t.Errorf("Jittered(%d) = %v, want %v to %v", failures, got, want/2, want)
		}
	}
}

func TestSleepReturnsFalseEarlyWhenContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		first := retry.Sleep(ctx, 2*time.Second)
		second := retry.Sleep(ctx, 2*time.Second)
		if !first || second || time.Since(start) != 3*time.Second {
			t.Errorf("two 2s Sleep calls under a 3s deadline returned %v and %v after %v, want true and false after 3s", first, second, time.Since(start))
		}
	})
}
