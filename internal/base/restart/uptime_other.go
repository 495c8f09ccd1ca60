//go:build !linux

package restart

import (
	"math"
	"time"
)

// uptime makes every file count as written since the boot, at which macOS and the BSDs empty /var/run.
func uptime() time.Duration { return math.MaxInt64 }
