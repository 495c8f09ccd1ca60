//go:build !unix

package cron

import "os"

// inheritedFile is never called, because jobs run only on Unix.
func inheritedFile(int) *os.File { return nil }
