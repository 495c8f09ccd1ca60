//go:build !linux

package lifecycle

// ReleaseExecutablePages does nothing on this system.
func ReleaseExecutablePages() error { return nil }
