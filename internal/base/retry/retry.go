// Package retry provides exponential backoff for retry loops, and a sleep that ends with its context.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// A Backoff is a delay that doubles with each consecutive failure, from First up to Max.
type Backoff struct {
	First, Max time.Duration
}

// Delay returns the delay after the given number of earlier consecutive failures. For 0 it returns
// First.
func (b Backoff) Delay(earlierFailures int) time.Duration {
	d := b.First
	for range earlierFailures {
		if d >= b.Max {
			break
		}
		d *= 2
	}
	return min(d, b.Max)
}

// Jittered returns a random delay from half of Delay up to Delay, so that clients which have
// failed together do not retry together.
func (b Backoff) Jittered(earlierFailures int) time.Duration {
	return Jitter(b.Delay(earlierFailures), rand.Float64())
}

// Jitter maps a fraction from 0 to 1 onto the upper half of d. It is for callers that must
// draw their random numbers themselves.
func Jitter(d time.Duration, fraction float64) time.Duration {
	return d/2 + time.Duration(fraction*float64(d/2))
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// WaitAtMost runs f in a goroutine, and waits at most d for it to return.
func WaitAtMost(d time.Duration, f func()) {
	done := make(chan struct{})
	go func() {
		f()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(d):
	}
}
