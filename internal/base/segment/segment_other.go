//go:build !unix

package segment

import "syscall"

// Limit does nothing: the TCP segment size is limited on Unix systems only.
func Limit(string, string, syscall.RawConn) error { return nil }
