package restart

import "os"

// RanSinceBoot reports whether an agent has served at socket since this host booted. If that agent is
// absent now, it has stopped, and is not merely late to start.
func RanSinceBoot(socket string) bool {
	info, err := os.Stat(socket + aliveSuffix)
	return err == nil && modifiedWithin(info, uptime())
}
