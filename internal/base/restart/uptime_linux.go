package restart

import (
	"syscall"
	"time"
)

// uptime returns the time since the boot, or 0 if that is unknown.
func uptime() time.Duration {
	var info syscall.Sysinfo_t
	if err := syscall.Sysinfo(&info); err != nil {
		return 0
	}
	return time.Duration(info.Uptime) * time.Second
}
