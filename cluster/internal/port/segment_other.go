//go:build !unix

package port

import "syscall"

// limitSegment does nothing: the TCP segment size is limited on Unix systems only.
func limitSegment(string, string, syscall.RawConn) error { return nil }
