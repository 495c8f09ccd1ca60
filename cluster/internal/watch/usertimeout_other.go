//go:build !linux

package watch

import "time"

// setSocketUserTimeout does nothing, because TCP_USER_TIMEOUT exists only on Linux.
func setSocketUserTimeout(int, time.Duration) {}
