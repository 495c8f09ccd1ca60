//go:build !linux

package leases

import "time"

type processWatcher struct{ linger time.Duration }

func (*processWatcher) stopLingering() {}

// onExit does nothing: only Linux has pidfds.
func (*processWatcher) onExit(int, func()) (stop func()) { return func() {} }
