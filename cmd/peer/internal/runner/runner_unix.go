//go:build unix

package runner

// CheckSystem returns nil, because lock, elect and watch are available on this system.
func CheckSystem(string) error { return nil }
