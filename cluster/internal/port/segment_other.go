//go:build !unix

package port

import "syscall"

func limitSegment(string, string, syscall.RawConn) error { return nil }
