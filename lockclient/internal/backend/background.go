package backend

import (
	"context"
	"slices"
)

type backgroundKey struct{}

// Background returns the root context of the calls that a client makes by itself, such as pings and periodic checks.
func Background() context.Context {
	return context.WithValue(context.Background(), backgroundKey{}, true)
}

// apartFromLoneCaller returns how many of the first calls to send together, so that a caller who shares the queue only
// with Background calls gets a batch of its own. Only then do the hooks of a user-supplied client see its context.
func apartFromLoneCaller(calls []*call) int {
	hasCaller := func(c *call) bool { return c.callerCtx.Value(backgroundKey{}) == nil }
	i := slices.IndexFunc(calls, hasCaller)
	if i < 0 || slices.ContainsFunc(calls[i+1:], hasCaller) {
		return len(calls)
	}
	return max(i, 1)
}
