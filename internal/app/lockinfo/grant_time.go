package lockinfo

import "time"

// GrantTime estimates when fence was granted, which is known to be no later than latest. A fencing token is the time of
// its grant in microseconds, but all tokens stay ahead once the Redis server's clock has been. So prefer a hold's Since.
func GrantTime(fence uint64, latest time.Time) time.Time {
	if stated := time.UnixMicro(int64(fence)); stated.Before(latest) {
		return stated
	}
	return latest
}
