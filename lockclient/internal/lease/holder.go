// Package lease contains the rules by which a client waits for a lock and holds it. Waiter and
// Holder are state machines: the caller passes in events with their times, and they return the
// actions that are due. They read no clock, send nothing, and are not safe for concurrent use. Now
// and Timers are their clock.
package lease

import "time"

const (
	// SettleAfter is how long a lock is held before the client subscribes to messages about it,
	// and prepares a connection for renewals. Shorter holds do not need them.
	SettleAfter = 100 * time.Millisecond
	// MaxUnanswered is the maximum number of renewals of one lock that may be in flight.
	MaxUnanswered = 4
)

// Trusted returns the part of a time to live in which the holder can rely on the lock: clocks do
// not run equally fast, and Redis counts in milliseconds.
func Trusted(ttl time.Duration) time.Duration { return ttl - max(ttl/100, 2*time.Millisecond) }

// A Holder tracks until when a lock is held, and when to renew it.
type Holder struct {
	Sent  Moment        // when the last request was sent that granted or renewed the lock
	Span  time.Duration // duration that this request granted
	Until Moment        // when the hold ends
	Err   error         // why the last renewal failed; nil if it did not

	ttl        time.Duration
	due        Moment // when the next renewal is due; until settled, when the hold settles
	settled    bool   // the first Tick is over, which is due at most SettleAfter after the grant
	manual     bool   // automatic renewal is disabled
	unanswered int    // renewals in flight
	failures   int    // consecutive failed renewals
}

// Hold returns the Holder of a lock that was granted for the duration span, counted from sent. ok
// is false if the grant has expired already.
func Hold(now, sent Moment, span, ttl time.Duration) (h Holder, ok bool) {
	h = Holder{Sent: sent, Span: span, Until: sent.Add(Trusted(span)), ttl: ttl}
	h.due = now.Add(min(h.Until.Sub(now)/3, SettleAfter))
	return h, h.Valid(now)
}

// Valid reports whether the lock is still held at now.
func (h *Holder) Valid(now Moment) bool { return h.Until.After(now) }

// WakeAt returns when Tick is due.
func (h *Holder) WakeAt() time.Time {
	if h.due.Time.Before(h.Until.Time) {
		return h.due.Time
	}
	return h.Until.Time
}

// Tick reports whether to send a renewal now, and whether the hold has just settled (see
// SettleAfter). A renewal that is due within early counts as due. Its answer must be passed to
// Answered.
func (h *Holder) Tick(now Moment, early time.Duration) (renew, settled bool) {
	settled = !h.settled && !h.due.After(now)
	if settled {
		h.settled = true
		h.schedule()
	}
	if !h.settled || h.manual || h.due.After(now.Add(early)) {
		return false, settled
	}
	// If there is no answer within a sixth of the time to live, send another renewal: in a
	// Cluster another server may have the lock by then.
	h.due = now.Add(h.ttl / 6)
	return h.Renew(), settled
}

// Renew reports whether a renewal may be sent, and if so counts it as in flight. Its answer must be
// passed to Answered.
func (h *Holder) Renew() bool {
	if h.unanswered == MaxUnanswered {
		return false
	}
	h.unanswered++
	return true
}

// Answered records the result of a renewal that was sent at sent. After an error the next one is
// due after pause(consecutive failures), but soon enough for four attempts before the hold ends.
func (h *Holder) Answered(now, sent Moment, err error, pause func(failures int) time.Duration) {
	h.unanswered--
	h.Err = err
	if err != nil {
		if !h.manual {
			h.due = now.Add(min(pause(h.failures), h.ttl/6))
		}
		h.failures++
		return
	}
	h.failures = 0
	h.Extend(sent)
}

// Extend records that a request which was sent at sent has renewed the lock.
func (h *Holder) Extend(sent Moment) {
	if until := sent.Add(Trusted(h.ttl)); until.After(h.Until) { // otherwise a later one was answered first
		h.Sent = sent
		h.Span = h.ttl
		h.Until = until
		h.schedule()
	}
}

// schedule makes the next renewal due when less than two thirds of the time to live are left. So
// a lock that was handed over, which begins with less, is renewed as soon as it settles.
func (h *Holder) schedule() {
	switch {
	case !h.settled:
	case h.manual:
		h.due = h.Until
	default:
		h.due = h.Until.Add(-h.ttl * 2 / 3)
	}
}

// RenewNow makes an automatic renewal due at once.
func (h *Holder) RenewNow(now Moment) {
	if h.settled && !h.manual {
		h.due = now
	}
}

// DisableAutoRenew leaves all renewals to the caller.
func (h *Holder) DisableAutoRenew() {
	h.manual = true
	h.schedule()
}
