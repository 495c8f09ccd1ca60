//go:build !unix

package devcluster

// PrivateSocket returns no path, because this system's sockets do not identify their caller.
func PrivateSocket(string) (path string, cleanUp func()) { return "", func() {} }
