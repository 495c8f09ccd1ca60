//go:build unix

package guard

import "time"

// An alarm is a timer that wakes the guard process at a deadline. It may fire early or twice.
type alarm interface {
	// after returns a channel that receives a value no later than d from now. On Linux d includes
	// any time for which the machine is suspended.
	after(d time.Duration) <-chan time.Time
}

// timerAlarm is an alarm that uses Go's timers. They stand still while the machine is suspended, so
// it fires at least once a second, and the caller then checks its deadline again.
type timerAlarm struct{}

func (timerAlarm) after(d time.Duration) <-chan time.Time { return time.After(min(d, time.Second)) }
