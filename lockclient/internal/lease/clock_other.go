//go:build !linux

package lease

import "time"

// readSuspendedTime returns 0, because this system does not report how long the machine has been
// suspended. So after a suspension a lock seems valid for too long, until its next renewal.
func readSuspendedTime() time.Duration { return 0 }
