// Package rideout marks the calls of lockclient that retry while Redis restarts, and the releases
// of holders that could not ride out an outage. It also says how early a lease is renewed, which decides how
// long an outage its holder can ride out.
//
// The agent marks the calls that it makes for applications. Go programs that use lockclient
// themselves are promised a prompt error instead, so this is not one of its public options.
package rideout

import (
	"context"
	"time"
)

type key struct{}

// Allow returns a context whose calls retry while Redis restarts.
func Allow(ctx context.Context) context.Context {
	return context.WithValue(ctx, key{}, time.Time{})
}

// AllowFor is like Allow, but the retries stop after d. Unlike a timeout, that does not interrupt
// an attempt that is waiting for its reply.
func AllowFor(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, key{}, time.Now().Add(d))
}

// Allowed reports whether ctx is marked, and when its retries stop. A zero time means no limit.
func Allowed(ctx context.Context) (until time.Time, ok bool) {
	until, ok = ctx.Value(key{}).(time.Time)
	return until, ok
}

type gaveUpKey struct{}

// GiveUp returns a context for releasing a lock whose holder had to stop because renewals failed. The
// release works as usual, but its event reports the lock as expired.
func GiveUp(ctx context.Context) context.Context {
	return context.WithValue(ctx, gaveUpKey{}, true)
}

// GaveUp reports whether ctx comes from GiveUp.
func GaveUp(ctx context.Context) bool { return ctx.Value(gaveUpKey{}) != nil }

type undeliveredKey struct{}

// Undelivered returns a context for releasing a lock whose client never received it. Nobody can resume
// such a lock, so the release removes it from Redis even if it is lost already.
func Undelivered(ctx context.Context) context.Context {
	return context.WithValue(ctx, undeliveredKey{}, true)
}

// IsUndelivered reports whether ctx comes from Undelivered.
func IsUndelivered(ctx context.Context) bool { return ctx.Value(undeliveredKey{}) != nil }
