// Package advisory marks requests for locks that guard no work, such as the entries with which
// candidates list themselves. A new Redis primary grants them at once, so that
// candidates and priorities are known by the time that it elects a leader.
//
// A program's own locks must always wait, so this is not one of lockclient's public options.
package advisory

import "context"

type key struct{}

// Mark returns a context whose requests are for advisory locks.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// IsMarked reports whether ctx comes from Mark.
func IsMarked(ctx context.Context) bool { return ctx.Value(key{}) != nil }
