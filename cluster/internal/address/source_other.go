//go:build !linux

package address

import "syscall"

// avoidTemporarySource does nothing on this system.
func avoidTemporarySource(string, string, syscall.RawConn) error { return nil }
