package lockclient

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// Errors for callers to check with errors.Is; see also HeldError, LostError and
// UnavailableError.
var (
	// ErrHeld means that the lock is held by another client, or others wait for it.
	ErrHeld = errors.New("lock is held")
	// ErrLost means that the lock was lost. It is the cause of the lock's context, and the error of
	// Release.
	ErrLost = errors.New("lock lost")
	// ErrExpired is a reason for ErrLost: the lock was not renewed in time.
	ErrExpired = errors.New("expired")
	// ErrDeleted is a reason for ErrLost: Redis does not have the lock any more, although it was
	// renewed in time. Its key was deleted, or Redis was restarted empty, or a replica took over
	// that had not received it, or it expired while the holder's clock stood still.
	ErrDeleted = errors.New("no longer in Redis")
	// ErrStolen is a reason for ErrLost: another client holds the lock, or has resumed the hold.
	ErrStolen = errors.New("taken by another")
	// ErrForced is a reason for ErrLost: ForceRelease released it. If a waiter finds the lock's key
	// missing, it notifies the holder. That loss matches both ErrDeleted and ErrForced: check for
	// ErrDeleted first.
	ErrForced = errors.New("released by force")
	// ErrReleased is the cause of the context of a released lock.
	ErrReleased = errors.New("lock released")
	// ErrNotHeld means that ForceRelease found no holder.
	ErrNotHeld = errors.New("lock is not held")
	// ErrUnavailable means that Redis did not carry out a request.
	ErrUnavailable = errors.New("redis unavailable")
	// ErrClosed means that the client is closed.
	ErrClosed = backend.ErrClosed
	// ErrBadName means that the name is not allowed for a lock.
	ErrBadName = errors.New("bad lock name")
	// ErrBadTTL means that the time to live is too long or too short.
	ErrBadTTL = errors.New("bad time to live")
)

// goneError is the reason for a loss when a waiter has found the lock's key missing and notified
// the holder. Redis cannot distinguish an expired key from a deleted one. The error also matches
// ErrForced, because existing programs test for ErrForced to detect a deleted key.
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
	Position int   // position in the queue at the deadline, from 1; 0 for TryAcquire
	Cause    error // cause of the context's end; nil for TryAcquire
}

// Error names the holder.
func (e *HeldError) Error() string {
	s := fmt.Sprintf("lock %q is held by %s", e.Name, e.Holder)
	if e.Cause != nil {
		s += fmt.Sprintf(", with %d in line before this request: %v", e.Position-1, e.Cause)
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

// SlotsError is returned for a Strict call whose number of slots differs from that of the lock's
// current holders or waiters.
type SlotsError struct {
	Name         string
	Asked, InUse int    // numbers of slots; 0 stands for Shared, which has no limit
	By           Holder // a holder or waiter that uses InUse slots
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

// LostError describes why a lock was lost. It unwraps to ErrLost and to Reason.
type LostError struct {
	Name   string
	Fence  uint64
	Reason error // ErrExpired, ErrDeleted, ErrStolen, ErrForced, an UnavailableError, or ErrClosed after Abandon
	// RenewErr is the error of the last renewal of an expired lock. It is nil if that renewal was
	// still unanswered, or none was sent.
	RenewErr error
}

// Error names the lock and the reason for its loss.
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
	CauseRefused    Cause = "refused"          // nothing listens at the address
	CauseUnknown    Cause = "unknown host"     // the host name does not resolve
	CauseTimeout    Cause = "timeout"          // no answer in time
	CauseCut        Cause = "cut"              // the connection broke
	CausePassword   Cause = "password"         // the password is wrong or missing
	CausePermission Cause = "permission"       // the ACL user lacks a right
	CauseReadOnly   Cause = "read-only"        // a replica, or a primary with too few replicas
	CauseLoading    Cause = "loading"          // Redis is still loading its data set
	CauseMemory     Cause = "out of memory"    // maxmemory is reached
	CauseWrongType  Cause = "wrong type"       // another program uses the lock's key
	CauseTLS        Cause = "tls"              // the server has no TLS, or a certificate was refused
	CauseClients    Cause = "too many clients" // maxclients is reached
	CauseDatabase   Cause = "database"         // there is no database with this number
	CauseCommand    Cause = "unsupported"      // Redis or a proxy lacks a command, or Redis is a Cluster
	CauseStarted    Cause = "just started"     // Config.QuietAfterStart, or the wait for the first lock ever, has not passed yet
	CauseNewPrimary Cause = "new primary"      // after a failover, restart or flush, earlier holders may still be running
	CauseEviction   Cause = "eviction"         // Redis keeps evicting keys, which may be locks
	CauseDiffers    Cause = "differs"          // other hosts keep their locks elsewhere, see Config.Veto
	CauseUncompared Cause = "uncompared"       // it is not yet known where other hosts keep their locks, see ErrUncompared
	CauseOther      Cause = "other"
)

// UnavailableError describes why Redis did not carry out a request. It unwraps to ErrUnavailable
// and Err, and never contains a password.
type UnavailableError struct {
	Addr  string // address that failed, without credentials
	Cause Cause
	Fix   string // advice for the operator; may be empty
	Err   error  // the error of the network or of Redis
}

// Error returns the address, the cause and the fix.
func (e *UnavailableError) Error() string {
	s := fmt.Sprintf("redis %s: %s: %v", e.Addr, e.Cause, e.Err)
	if e.Cause == CauseOther || e.Cause == CauseNewPrimary { // "other" says nothing, and a restart pauses locks too
		s = fmt.Sprintf("redis %s: %v", e.Addr, e.Err)
	}
	if e.Fix != "" {
		s += " (" + e.Fix + ")"
	}
	return s
}

// Unwrap returns ErrUnavailable and e.Err.
func (e *UnavailableError) Unwrap() []error { return []error{ErrUnavailable, e.Err} }

// asUnavailable converts a *backend.Error to an *UnavailableError, and returns any other error
// unchanged. key is the lock's Redis key, or empty; it is added to the advice for CauseWrongType.
func asUnavailable(err error, key string) error {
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

// isFinal reports whether err is an error that retrying cannot fix.
func isFinal(err error) bool { return err != nil && backend.ActionOf(err) == backend.Final }

// isTransient reports whether err, which is not nil, is a condition that Redis gets over by itself,
// such as a failover.
func isTransient(err error) bool {
	return !isFinal(err) && backend.ActionOf(err) != backend.NeedsOperator
}

// timeoutError wraps err in an *UnavailableError with CauseTimeout. If err contains a
// *backend.Error, it keeps its own cause.
func (c *Client) timeoutError(err error) error {
	if _, explained := errors.AsType[*backend.Error](err); explained {
		return asUnavailable(err, "")
	}
	return asUnavailable(&backend.Error{Addr: c.store.Addr, Cause: backend.CauseTimeout, Fix: c.store.TimeoutFix(), Err: err}, "")
}

var errForeign = errors.New("the lock's key holds another program's value")

// foreignValueError returns the error for a lock whose key contains another program's value that
// never expires.
func (c *Client) foreignValueError(r *request) error {
	return asUnavailable(&backend.Error{
		Addr: c.store.Addr, Cause: backend.CauseWrongType, Action: backend.Final, Err: errForeign,
		Fix: "it never expires: if it is another library's lock, set an expiry on that lock; otherwise change the prefix, or delete the key",
	}, r.Keys.Lock)
}

// A Holder is the process that holds a lock.
type Holder struct {
	Node    string
	PID     int       // 0 if it is unknown
	Command string    // program name, without arguments
	Role    Role      // empty if it has stated none
	Via     string    // proxy that took the lock, see Via; empty if there is none
	Since   time.Time // when it was granted, by Redis's clock
	HostPID int       // process ID outside its container, displayed instead of PID; 0 if unknown or the same
	// Finished is true if the holder has released the lock, and only Lock.AtLeast still keeps it.
	Finished bool
}

// String returns node, process and command for people.
func (h Holder) String() string {
	s := h.Node
	if s == "" {
		s = "somebody"
	}
	if pid := cmp.Or(h.HostPID, h.PID); pid != 0 {
		s += fmt.Sprintf(" (pid %d", pid)
		if h.Command != "" {
			s += ", " + h.Command
		}
		s += ")"
	} else if h.Command != "" {
		s += " (" + h.Command + ")"
	}
	return s
}

func holderOf(v script.Value) Holder {
	return Holder{Node: v.Node, PID: v.PID, HostPID: v.HostPID, Command: v.Command, Role: Role(v.Role), Via: v.Via, Since: v.Since, Finished: v.Released()}
}

// decodeHolder returns the holder that is named in the stored value of a lock, or the zero Holder
// if value is empty. A lock that is kept only by AtLeast has no PID, because its job has finished.
func decodeHolder(value string) Holder {
	v, ok := script.DecodeValue(value)
	if !ok && value != "" {
		v = script.ForeignHold.Value
	}
	if v.Released() {
		v.PID = 0
		v.HostPID = 0
	}
	return holderOf(v)
}
