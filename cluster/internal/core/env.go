package core

import (
	"time"
)

const (
	// never is later than all times.
	never = time.Duration(1<<63 - 1)
)

// env is the state that all components of a Core share: the clock, the random number generator and
// the Output of the current Step.
type env struct {
	cfg       Config
	startedAt time.Duration // when New was called
	now       time.Duration // the time of the current Step
	self      *memberRow    // the local member's table entry
	// firstTable is true while the current input is the first membership table received. Its
	// records are new to the local member only, so most need no rebroadcast.
	firstTable bool
	rng        rng
	out        Output
}

// log adds a log line to the Output.
func (e *env) log(level LogLevel, text string, args ...any) {
	e.out.Logs = append(e.out.Logs, Log{level, text, args})
}

// postpone moves the timestamp *at forward by d, but not beyond now, which extends any timeout that
// is measured from it. A zero timestamp means "unset" and is left alone.
func (e *env) postpone(at *time.Duration, d time.Duration) {
	if *at > 0 {
		*at = min(*at+d, e.now)
	}
}

// reset empties o and keeps the capacity of its slices.
func (o *Output) reset() {
	o.Changes = o.Changes[:0]
	o.Sends = o.Sends[:0]
	o.Dials = o.Dials[:0]
	o.Closes = o.Closes[:0]
	o.PushPulls = o.PushPulls[:0]
	o.Heard = o.Heard[:0]
	o.Logs = o.Logs[:0]
	o.Stalled = 0
	o.Forgotten = o.Forgotten[:0]
}

// rng is a splitmix64 generator, seeded so that a run can be replayed.
type rng uint64

func (r *rng) next() uint64 {
	*r += 0x9e3779b97f4a7c15
	z := uint64(*r)
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// jitter returns a random duration between 3/4 and 5/4 of d.
func (r *rng) jitter(d time.Duration) time.Duration {
	return d*3/4 + time.Duration(r.next()%uint64(d/2+1))
}
