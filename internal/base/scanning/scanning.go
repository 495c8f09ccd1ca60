// Package scanning marks contexts in order to spare a Redis that peer shares with an application.
// A scan visits every key in the database, and Redis serves nobody else during each step.
package scanning

import "context"

// SkipHeader is the request header that keeps GET /v1/status from starting a scan.
const SkipHeader = "X-Peer-No-Scan"

type (
	skipKey       struct{}
	backgroundKey struct{}
)

// Skip returns a context with which reading the status starts no scan. That status lacks the count
// of the host's locks, and any election that neither gossip nor the history shows.
func Skip(ctx context.Context) context.Context { return context.WithValue(ctx, skipKey{}, true) }

// Allow undoes Skip.
func Allow(ctx context.Context) context.Context { return context.WithValue(ctx, skipKey{}, false) }

// IsSkipped reports whether Skip applies to ctx.
func IsSkipped(ctx context.Context) bool { return ctx.Value(skipKey{}) == true }

// InBackground returns a context for a scan that nobody waits for, which takes small steps.
func InBackground(ctx context.Context) context.Context {
	return context.WithValue(ctx, backgroundKey{}, true)
}

// IsInBackground reports whether InBackground applies to ctx.
func IsInBackground(ctx context.Context) bool { return ctx.Value(backgroundKey{}) == true }
