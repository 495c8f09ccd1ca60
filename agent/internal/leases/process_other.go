//go:build !linux

package leases

type processWatcher struct{}

// onExit does nothing: only Linux has pidfds.
func (*processWatcher) onExit(int, func()) (stop func()) { return func() {} }
