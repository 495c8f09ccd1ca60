package lease

import (
	"sync/atomic"
	"time"
)

// A Moment is a time on the monotonic clock, and how long the machine had been suspended by
// then. The monotonic clock stands still during a suspension.
type Moment struct {
	Time      time.Time
	suspended time.Duration // total time suspended since boot
}

var (
	// The process caches the time that the machine has been suspended, because reading it is slow.
	clockOrigin     = time.Now()
	clockDrift      atomic.Int64 // wall clock minus monotonic clock since clockOrigin, in ns
	cachedSuspended atomic.Int64 // readSuspendedTime() when clockDrift last changed, in ns
)

func init() { cachedSuspended.Store(int64(readSuspendedTime())) }

// minSuspension is the shortest suspension that is noticed: clock readings may differ by less.
const minSuspension = 10 * time.Millisecond

// Now returns the present moment. A suspension moves the wall clock against the monotonic one.
// So Now calls readSuspendedTime, which is slow, only if the two have moved apart, by a suspension
// or because the wall clock was set.
func Now() Moment {
	t := time.Now()
	wallElapsed := t.Round(0).Sub(clockOrigin.Round(0)) // Round(0) strips the monotonic reading
	drift := wallElapsed - t.Sub(clockOrigin)
	if moved := drift - time.Duration(clockDrift.Load()); moved > minSuspension || moved < -minSuspension {
		cachedSuspended.Store(int64(readSuspendedTime()))
		clockDrift.Store(int64(drift))
	}
	return Moment{t, time.Duration(cachedSuspended.Load())}
}

// IsZero reports whether m is the zero Moment.
func (m Moment) IsZero() bool { return m.Time.IsZero() }

// Add returns m + d.
func (m Moment) Add(d time.Duration) Moment {
	m.Time = m.Time.Add(d)
	return m
}

// Sub returns m - u, including the time for which the machine was suspended in between.
func (m Moment) Sub(u Moment) time.Duration {
	d := m.Time.Sub(u.Time)
	if gap := m.suspended - u.suspended; gap > minSuspension || gap < -minSuspension {
		d += gap
	}
	return d
}

// After reports whether m is after u.
func (m Moment) After(u Moment) bool { return m.Sub(u) > 0 }
