//go:build unix && !linux

package guard

// newAlarm returns the portable alarm, because only Linux has timerfd.
func newAlarm() alarm { return timerAlarm{} }
