//go:build !unix

package devcluster

// DefaultSocket returns no path, because this system has no default sockets.
func DefaultSocket() string { return "" }

// PrivateSocket returns no path, because this system's sockets do not identify their caller.
func PrivateSocket(string) (path string, cleanUp func()) { return "", func() {} }
