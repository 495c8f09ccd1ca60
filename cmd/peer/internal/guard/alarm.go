//go:build unix

package guard

import "time"

// An alarm wakes the guard at a deadline. It may fire early or twice.
type alarm interface {
	// after returns a channel that receives a value no later than d from now, as measured by
	// the function clock.
	after(d time.Duration) <-chan time.Time
}

// timerAlarm fires at least once a second, because Go's timers do not count the time for which
// the machine is suspended, whereas clock does.
type timerAlarm struct{}

func (timerAlarm) after(d time.Duration) <-chan time.Time { return time.After(min(d, time.Second)) }
