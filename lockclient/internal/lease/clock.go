package lease

import (
	"sync/atomic"
	"time"
)

// A Moment is a time on the monotonic clock, and how long the machine had been suspended by
// then. The monotonic clock does not count that.
type Moment struct {
	Time  time.Time
	slept time.Duration // since boot
}

var (
	clockOrigin = time.Now()
	clockDrift  atomic.Int64 // how far the wall clock has moved against the monotonic one since began, in ns
	slept       atomic.Int64 // suspended() when clockDrift last changed, in ns
)

func init() { slept.Store(int64(suspended())) }

// minSuspension is the shortest suspension that is noticed: clock readings may differ by less.
const minSuspension = 10 * time.Millisecond

// Now returns the present moment. A suspension moves the wall clock against the monotonic one.
// So Now calls suspended, which is slow, only if the two have moved apart, by a suspension or
// because the wall clock was set.
func Now() Moment {
	t := time.Now()
	p := t.Round(0).Sub(clockOrigin.Round(0)) - t.Sub(clockOrigin)
	if moved := p - time.Duration(clockDrift.Load()); moved > minSuspension || moved < -minSuspension {
		slept.Store(int64(suspended()))
		clockDrift.Store(int64(p))
	}
	return Moment{t, time.Duration(slept.Load())}
}

// IsZero reports whether m is the zero Moment.
func (m Moment) IsZero() bool { return m.Time.IsZero() }

// Add returns m + d.
func (m Moment) Add(d time.Duration) Moment { m.Time = m.Time.Add(d); return m }

// Sub returns m - u.
func (m Moment) Sub(u Moment) time.Duration {
	d := m.Time.Sub(u.Time)
	if sleptBetween := m.slept - u.slept; sleptBetween > minSuspension || sleptBetween < -minSuspension {
		d += sleptBetween
	}
	return d
}

// After reports whether m is after u.
func (m Moment) After(u Moment) bool { return m.Sub(u) > 0 }
