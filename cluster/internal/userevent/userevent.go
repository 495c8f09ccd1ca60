// Package userevent has the rules of user events and the frames of their answers, without I/O.
//
// A user event is a short message from an operator or a program to all members. It is part of
// the record of the member that sends it, for a minute. So it reaches everybody as tags do, also a
// member that was cut off or starts meanwhile, and needs no message of its own.
//
// Times are on the core's clock, which counts from the start of this peer.
package userevent

import (
	"errors"
	"fmt"
	"time"
	"unicode/utf8"
)

const (
	MaxKept    = 32  // events in one record
	MaxPayload = 512 // bytes

	retention = time.Minute
	// fetchDelay is how long others take to fetch a record that is too large to be sent to all.
	// They do not fetch that of a member that has left.
	fetchDelay = 500 * time.Millisecond
)

// ValidatePayload returns every mistake in payload as one error.
func ValidatePayload(payload string) error {
	var errs []error
	if len(payload) > MaxPayload {
		errs = append(errs, fmt.Errorf("the payload has %d bytes, at most %d fit: send where to find it", len(payload), MaxPayload))
	}
	if !utf8.ValidString(payload) {
		errs = append(errs, errors.New("the payload is not UTF-8 text: encode it, for instance as base64"))
	}
	return errors.Join(errs...)
}

// Addresses reports whether an event for the tags want is for a member with the tags have.
func Addresses(want, have map[string]string) bool {
	for k, v := range want {
		if got, ok := have[k]; !ok || got != v {
			return false
		}
	}
	return true
}

// Outgoing numbers the events of this peer, and tells when they end. It is not safe for
// concurrent use.
type Outgoing struct {
	count        uint64
	oldestExpiry time.Duration // when the oldest event in the record ends, 0 if there is none
	fetchedBy    time.Duration
}

// Add returns the number of a new event, and the time to send with it, in milliseconds.
func (o *Outgoing) Add(now time.Duration) (number uint64, sent int64) {
	o.count++
	o.fetchedBy = now + fetchDelay
	return o.count, now.Milliseconds()
}

// Keep records when the oldest event in the record was sent.
func (o *Outgoing) Keep(sent int64) { o.oldestExpiry = expiry(sent) }

// Kept reports whether the record may have events.
func (o *Outgoing) Kept() bool { return o.oldestExpiry != 0 }

// Expire reports whether the oldest event has ended. The caller then removes those that have
// Ended, and calls Keep if one is left.
func (o *Outgoing) Expire(now time.Duration) bool {
	if !o.Kept() || now < o.oldestExpiry {
		return false
	}
	o.oldestExpiry = 0
	return true
}

// Fetched returns when the others have had the time to fetch the newest event.
func (o *Outgoing) Fetched() time.Duration { return o.fetchedBy }

// Ended reports whether an event of this peer is to be removed from its record.
func Ended(sent int64, now time.Duration) bool { return expiry(sent) <= now }

func expiry(sent int64) time.Duration { return time.Duration(sent)*time.Millisecond + retention }

// Incoming tells the new events of one member from those that its record repeats. It is not safe
// for concurrent use.
type Incoming struct{ last uint64 }

// Take reports whether the event with this number is new.
func (in *Incoming) Take(number uint64) bool {
	if number <= in.last {
		return false
	}
	in.last = number
	return true
}

// Age returns how long ago an event was sent by a member that has run for uptime. It is 0 for an
// event without a time, as earlier versions send it.
func Age(sent int64, uptime time.Duration) time.Duration {
	if sent <= 0 {
		return 0
	}
	return max(0, uptime-time.Duration(sent)*time.Millisecond)
}
