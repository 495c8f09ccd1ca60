//go:build unix

package httpserver

import (
	"math"
	"syscall"
)

// openFileLimit returns how many files this process may open, or 0 if that is unknown. Go raises
// the soft limit to the hard limit at startup.
func openFileLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0
	}
	return int(min(limit.Cur, math.MaxInt32))
}
