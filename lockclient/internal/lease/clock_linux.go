package lease

import (
	"time"

	"golang.org/x/sys/unix"
)

// readSuspendedTime returns how long this machine has been suspended since it booted: the
// difference of two monotonic clocks, of which only one counts that time.
func readSuspendedTime() time.Duration {
	var boot, mono unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot) != nil || unix.ClockGettime(unix.CLOCK_MONOTONIC, &mono) != nil {
		return 0
	}
	return time.Duration(boot.Nano() - mono.Nano())
}
