// Package lease contains the rules by which a client waits for a lock and holds it. Waiter and
// Holder are state machines: the caller passes in events with their times, and they return the
// actions that are due. They read no clock, send nothing, and are not safe for concurrent use. Now
// and Timers are their clock.
package lease

import "time"

const (
	// LongHoldAfter is how long a lock is held before the client subscribes to messages about it,
	// and prepares a connection for renewals. Shorter holds do not need them.
	LongHoldAfter = 100 * time.Millisecond
	// MaxRenewalsInFlight is the maximum number of renewals of one lock that may be in flight.
	MaxRenewalsInFlight = 4
)

// SafeDuration returns the part of a time to live in which the holder can rely on the lock: the
// margin allows for clock drift, and for the millisecond resolution of Redis.
func SafeDuration(ttl time.Duration) time.Duration { return ttl - max(ttl/100, 2*time.Millisecond) }

// A Holder tracks until when a lock is held, and when to renew it.
type Holder struct {
	SentAt     Moment        // when the last request was sent that granted or renewed the lock
	GrantedFor time.Duration // duration that this request granted
	ValidUntil Moment        // when the hold ends
	RenewErr   error         // why the last renewal failed; nil if it did not

	ttl           time.Duration
	leftAtRenewal time.Duration // a renewal is due when this much of the lease is left
	nextTick      Moment        // when the next renewal is due, or at first when to set longHeld
	longHeld      bool          // held for LongHoldAfter, or for a third of the grant if that is less
	manualRenewal bool          // automatic renewal is disabled
	renewWhenLong bool          // RenewNow was called before longHeld was set
	inFlight      int           // renewals in flight
	failures      int           // consecutive failed renewals
}

// NewHolder returns the Holder of a lock that was granted for the duration span, counted from sent.
// Each renewal is due when leftAtRenewal remains. ok is false if the grant has expired already.
func NewHolder(now, sent Moment, span, ttl, leftAtRenewal time.Duration) (h Holder, ok bool) {
	h = Holder{SentAt: sent, GrantedFor: span, ValidUntil: sent.Add(SafeDuration(span)), ttl: ttl, leftAtRenewal: leftAtRenewal}
	h.nextTick = now.Add(min(h.ValidUntil.Sub(now)/3, LongHoldAfter))
	return h, h.Valid(now)
}

// Valid reports whether the lock is still held at now.
func (h *Holder) Valid(now Moment) bool { return h.ValidUntil.After(now) }

// WakeAt returns when Tick is due.
func (h *Holder) WakeAt() time.Time {
	if h.nextTick.Time.Before(h.ValidUntil.Time) {
		return h.nextTick.Time
	}
	return h.ValidUntil.Time
}

// Tick reports whether to send a renewal now, and whether the hold has just become a long one (see
// LongHoldAfter). A renewal that is due within early counts as due. Its answer must be passed to
// EndRenewal.
func (h *Holder) Tick(now Moment, early time.Duration) (renew, becameLong bool) {
	becameLong = !h.longHeld && !h.nextTick.After(now)
	if becameLong {
		h.longHeld = true
		h.schedule()
		if h.renewWhenLong {
			h.RenewNow(now)
		}
	}
	if !h.longHeld || h.manualRenewal || h.nextTick.After(now.Add(early)) {
		return false, becameLong
	}
	// If there is no answer within a sixth of the time to live, send another renewal: in a
	// Cluster another server may have the lock by then.
	h.nextTick = now.Add(h.ttl / 6)
	return h.BeginRenewal(), becameLong
}

// BeginRenewal reports whether a renewal may be sent, and if so counts it as in flight. Its answer
// must be passed to EndRenewal.
func (h *Holder) BeginRenewal() bool {
	if h.inFlight == MaxRenewalsInFlight {
		return false
	}
	h.inFlight++
	return true
}

// EndRenewal records the result of a renewal that was sent at sent. After an error the next renewal
// is due after backoff(consecutive failures), but soon enough for four attempts before the hold
// ends.
func (h *Holder) EndRenewal(now, sent Moment, err error, backoff func(failures int) time.Duration) {
	h.inFlight--
	h.RenewErr = err
	if err != nil {
		if !h.manualRenewal {
			h.nextTick = now.Add(min(backoff(h.failures), h.ttl/6))
		}
		h.failures++
		return
	}
	h.failures = 0
	h.Extend(sent)
}

// Extend records that a request which was sent at sent has renewed the lock.
func (h *Holder) Extend(sent Moment) {
	if until := sent.Add(SafeDuration(h.ttl)); until.After(h.ValidUntil) { // otherwise a later one was answered first
		h.SentAt = sent
		h.GrantedFor = h.ttl
		h.ValidUntil = until
		h.schedule()
	}
}

// schedule makes the next renewal due when less than leftAtRenewal is left. A lock that was handed
// over to a waiter begins with less than that, so it is renewed as soon as longHeld is set.
func (h *Holder) schedule() {
	switch {
	case !h.longHeld:
	case h.manualRenewal:
		h.nextTick = h.ValidUntil
	default:
		h.nextTick = h.ValidUntil.Add(-h.leftAtRenewal)
	}
}

// RenewNow makes an automatic renewal due at once, or as soon as the hold has become a long one.
func (h *Holder) RenewNow(now Moment) {
	h.renewWhenLong = !h.longHeld
	if h.longHeld && !h.manualRenewal {
		h.nextTick = now
	}
}

// DisableAutoRenew leaves all renewals to the caller.
func (h *Holder) DisableAutoRenew() {
	h.manualRenewal = true
	h.schedule()
}
