package lockclient

import (
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// Errors for callers to check with errors.Is; see also HeldError, LostError and
// UnavailableError.
var (
	// ErrHeld: the lock is held by another client, or others wait for it.
	ErrHeld = errors.New("lock is held")
	// ErrLost: the lock was lost. It is the cause of the lock's context, and the error of
	// Release.
	ErrLost = errors.New("lock lost")
	// ErrExpired goes with ErrLost: the lock was not renewed in time.
	ErrExpired = errors.New("expired")
	// ErrDeleted goes with ErrLost: Redis does not have the lock any more, although it was
	// renewed in time. Its key was deleted, or Redis was restarted empty, or a replica took
	// over that had not received it, or it expired while the holder's clock stood still.
	ErrDeleted = errors.New("no longer in the Redis")
	// ErrStolen goes with ErrLost: another client holds the lock.
	ErrStolen = errors.New("taken by another")
	// ErrForced goes with ErrLost: ForceRelease released it. A loss that a waiter has
	// reported, because it found the key gone, matches both ErrDeleted and ErrForced: check
	// for ErrDeleted first.
	ErrForced = errors.New("released by force")
	// ErrReleased is the cause of the context of a released lock.
	ErrReleased = errors.New("lock released")
	// ErrNotHeld: ForceRelease found no holder.
	ErrNotHeld = errors.New("lock is not held")
	// ErrUnavailable: Redis did not do what was asked.
	ErrUnavailable = errors.New("redis unavailable")
	// ErrClosed: the client is closed.
	ErrClosed = backend.ErrClosed
	// ErrBadName: the name is not allowed for a lock.
	ErrBadName = errors.New("bad lock name")
	// ErrBadTTL: the time to live is too long or too short.
	ErrBadTTL = errors.New("bad time to live")
)

// goneError is the reason of a loss that a waiter has reported. Redis does not tell an expired key
// from a deleted one. It also matches ErrForced, which programs check for a deleted key.
type goneError struct{}

func (goneError) Error() string {
	return ErrDeleted.Error() + ": it expired there, or its key was deleted"
}
func (goneError) Unwrap() []error { return []error{ErrDeleted, ErrForced} }

// HeldError is returned by TryAcquire for a lock that is held, and by Acquire if it was
// still held at ctx's deadline.
type HeldError struct {
	Name     string
	Holder   Holder
	Position int   // in the queue at the deadline, from 1; 0 for TryAcquire
	Cause    error // of the context; nil for TryAcquire
}

// Error names the holder.
func (e *HeldError) Error() string {
	s := fmt.Sprintf("lock %q is held by %s", e.Name, e.Holder)
	if e.Cause != nil {
		s += fmt.Sprintf(", with %d in line before this: %v", e.Position-1, e.Cause)
	}
	return s
}

// Unwrap returns ErrHeld, and e.Cause if there is one.
func (e *HeldError) Unwrap() []error {
	if e.Cause == nil {
		return []error{ErrHeld}
	}
	return []error{ErrHeld, e.Cause}
}

// SlotsError is returned for a Strict call that disagrees with others about how many may hold a lock.
type SlotsError struct {
	Name         string
	Asked, InUse int    // slots; 0 for Shared, which is any number
	By           Holder // holds the lock with InUse slots, or waits for it
}

// Error names both numbers.
func (e *SlotsError) Error() string {
	slots := func(n int) string {
		switch n {
		case 0:
			return "as a shared lock"
		case 1:
			return "with 1 slot"
		}
		return fmt.Sprintf("with %d slots", n)
	}
	return fmt.Sprintf("lock %q was requested %s, but %s uses it %s", e.Name, slots(e.Asked), e.By, slots(e.InUse))
}

// LostError tells why a lock was lost. It unwraps to ErrLost and to Reason.
type LostError struct {
	Name   string
	Fence  uint64
	Reason error // ErrExpired, ErrDeleted, ErrStolen, ErrForced, an UnavailableError, or ErrClosed after Abandon
	// RenewErr is why the last renewal of a lock that has expired failed. It is nil if that had no
	// answer yet, or none was sent.
	RenewErr error
}

// Error says which lock and why.
func (e *LostError) Error() string {
	if e.RenewErr != nil {
		return fmt.Sprintf("lock %q lost: %v, after %v", e.Name, e.Reason, e.RenewErr)
	}
	return fmt.Sprintf("lock %q lost: %v", e.Name, e.Reason)
}

// Unwrap returns ErrLost and e.Reason.
func (e *LostError) Unwrap() []error { return []error{ErrLost, e.Reason} }

// A Cause is the kind of an UnavailableError.
type Cause string

// The causes of an UnavailableError.
const (
	CauseRefused    Cause = "refused"          // nothing listens there
	CauseUnknown    Cause = "unknown host"     // its name does not resolve
	CauseTimeout    Cause = "timeout"          // no answer in time
	CauseCut        Cause = "cut"              // the connection broke
	CausePassword   Cause = "password"         // wrong, or missing
	CausePermission Cause = "permission"       // the ACL user lacks a right
	CauseReadOnly   Cause = "read-only"        // a replica, or a primary with too few replicas
	CauseLoading    Cause = "loading"          // still reading its data set
	CauseMemory     Cause = "out of memory"    // maxmemory is reached
	CauseWrongType  Cause = "wrong type"       // something else uses our key
	CauseTLS        Cause = "tls"              // no TLS there, or a certificate was refused
	CauseClients    Cause = "too many clients" // maxclients is reached
	CauseDatabase   Cause = "database"         // there is no database with this number
	CauseCommand    Cause = "unsupported"      // an old Redis or a proxy does not know a command
	CauseStarted    Cause = "just started"     // see Config.QuietAfterStart
	CauseOther      Cause = "other"
)

// UnavailableError tells why Redis did not carry out a request. It unwraps to
// ErrUnavailable and Err, and never contains a password.
type UnavailableError struct {
	Addr  string // that failed, without credentials
	Cause Cause
	Fix   string // what an operator can do; may be empty
	Err   error  // the error of the network or of Redis
}

// Error tells the address, the cause and the fix.
func (e *UnavailableError) Error() string {
	s := fmt.Sprintf("redis %s: %s: %v", e.Addr, e.Cause, e.Err)
	if e.Cause == CauseOther { // that word tells a person nothing
		s = fmt.Sprintf("redis %s: %v", e.Addr, e.Err)
	}
	if e.Fix != "" {
		s += " (" + e.Fix + ")"
	}
	return s
}

// Unwrap returns ErrUnavailable and e.Err.
func (e *UnavailableError) Unwrap() []error { return []error{ErrUnavailable, e.Err} }

// unavailable returns an error of the backend as an *UnavailableError, and any other unchanged. key
// is that of the lock, or empty.
func unavailable(err error, key string) error {
	e, ok := err.(*backend.Error)
	if !ok {
		return err
	}
	u := &UnavailableError{Addr: e.Addr, Cause: Cause(e.Cause), Fix: e.Fix, Err: e}
	if u.Cause == CauseWrongType && key != "" {
		u.Fix += " " + key
	}
	return u
}

// isFinal reports whether err is one against which waiting does not help.
func isFinal(err error) bool { return err != nil && backend.ActionOf(err) == backend.Final }

// isTransient reports whether Redis has answered with a condition that passes by itself.
func isTransient(err error) bool { return !isFinal(err) && backend.ActionOf(err) != backend.Report }

// timeoutError returns the error for an answer that has not come in time.
func (c *Client) timeoutError(err error) error {
	if _, explained := errors.AsType[*backend.Error](err); explained {
		return unavailable(err, "")
	}
	return unavailable(&backend.Error{Addr: c.store.Addr, Cause: backend.CauseTimeout, Fix: backend.TimeoutFix, Err: err}, "")
}

var errForeign = errors.New("another program's value is where a lock belongs")

// foreignValueError returns the error for a key whose value is not that of a lock, and never expires.
func (c *Client) foreignValueError(r *request) error {
	return unavailable(&backend.Error{
		Addr: c.store.Addr, Cause: backend.CauseWrongType, Action: backend.Final, Err: errForeign,
		Fix: "it never expires: if it is another library's lock, give that an expiry; otherwise change the prefix, or delete the key",
	}, r.Keys.Lock)
}

// A Holder is the process that holds a lock.
type Holder struct {
	Node    string
	PID     int
	Command string    // without arguments
	Via     string    // who took the lock for it, see Via; empty if it did so itself
	Since   time.Time // when it was granted, by Redis's clock
}

// String returns node, process and command for people.
func (h Holder) String() string {
	s := h.Node
	if s == "" {
		s = "somebody"
	}
	if h.PID != 0 {
		s += fmt.Sprintf(" (pid %d", h.PID)
		if h.Command != "" {
			s += ", " + h.Command
		}
		s += ")"
	}
	return s
}

func holderOf(v script.Value) Holder {
	return Holder{Node: v.Node, PID: v.PID, Command: v.Command, Via: v.Via, Since: v.Since}
}

// decodeHolder returns the holder in the value of a lock, the zero Holder if it has none.
func decodeHolder(value string) Holder {
	v, ok := script.DecodeValue(value)
	if !ok && value != "" {
		v = script.ForeignHold.Value
	}
	return holderOf(v)
}
