package lockclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/lockclient/internal/conn"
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
	// over that had not received it.
	ErrDeleted = errors.New("no longer in the Redis")
	// ErrStolen goes with ErrLost: another client holds the lock.
	ErrStolen = errors.New("taken by another")
	// ErrForced goes with ErrLost: ForceRelease released it, or a waiter found its key
	// deleted.
	ErrForced = errors.New("released by force")
	// ErrReleased is the cause of the context of a released lock.
	ErrReleased = errors.New("lock released")
	// ErrNotHeld: ForceRelease found no holder.
	ErrNotHeld = errors.New("lock is not held")
	// ErrUnavailable: Redis did not do what was asked.
	ErrUnavailable = errors.New("redis unavailable")
	// ErrClosed: the client is closed.
	ErrClosed = errors.New("lock client closed")
	// ErrBadName: the name is not allowed for a lock.
	ErrBadName = errors.New("bad lock name")
	// ErrBadTTL: the time to live is too long or too short.
	ErrBadTTL = errors.New("bad time to live")
)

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

// LostError tells why a lock was lost. It unwraps to ErrLost and to Reason.
type LostError struct {
	Name   string
	Fence  uint64
	Reason error // ErrExpired, ErrDeleted, ErrStolen, ErrForced, an UnavailableError, or ErrClosed after Abandon
}

// Error says which lock and why.
func (e *LostError) Error() string { return fmt.Sprintf("lock %q lost: %v", e.Name, e.Reason) }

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
	Addr  string // without credentials
	Cause Cause
	Fix   string // what an operator can do; may be empty
	Err   error  // the error of the network or of Redis
}

// Error tells the address, the cause and the fix.
func (e *UnavailableError) Error() string {
	s := fmt.Sprintf("redis %s: %s: %v", e.Addr, e.Cause, e.Err)
	if e.Fix != "" {
		s += " (" + e.Fix + ")"
	}
	return s
}

// Unwrap returns ErrUnavailable and e.Err.
func (e *UnavailableError) Unwrap() []error { return []error{ErrUnavailable, e.Err} }

// permanent reports whether an operator must fix it, so that waiting does not help.
func (e *UnavailableError) permanent() bool {
	switch e.Cause {
	case CausePassword, CausePermission, CauseWrongType, CauseTLS, CauseDatabase, CauseCommand:
		return true
	}
	return false
}

// replied reports whether Redis itself answered with an error, so it has changed nothing.
func (e *UnavailableError) replied() bool {
	_, ok := replyIn(e.Err)
	return ok
}

// explain turns err, from the Redis at addr, into an *UnavailableError that tells the
// fix. It returns errors that are not caused by Redis unchanged.
func explain(addr string, err error) error {
	var u *UnavailableError
	if err == nil || errors.As(err, &u) || errors.Is(err, ErrClosed) {
		return err
	}
	if errors.Is(err, redis.ErrClosed) || errors.Is(err, conn.ErrClosed) {
		return ErrClosed
	}
	if all, ok := errors.AsType[*sentinelsError](err); ok {
		return all.explain(addr)
	}
	u = &UnavailableError{Addr: addr, Cause: CauseOther, Err: err}
	if said, ok := replyIn(err); ok {
		u.Cause, u.Fix, u.Err = refused(err, said)
		return u
	}
	if op := (*net.OpError)(nil); errors.As(err, &op) && op.Op == "dial" {
		u.Err = op.Err // without the address, which is in u
	}
	var handshake *handshakeError
	if errors.As(err, &handshake) {
		err = handshake.err
	}
	var dns *net.DNSError
	var netErr net.Error
	var started *justStartedError
	switch {
	case errors.As(err, &started):
		u.Cause, u.Fix = CauseStarted, "wait"
	case errors.Is(err, syscall.ECONNREFUSED):
		u.Cause, u.Fix = CauseRefused, "is redis-server running there?"
	case errors.Is(err, os.ErrNotExist):
		u.Cause, u.Fix = CauseRefused, "there is no such socket"
	case errors.As(err, &dns) && dns.IsNotFound:
		u.Cause, u.Fix = CauseUnknown, "check the host in the redis url"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, redis.ErrPoolTimeout),
		errors.As(err, &netErr) && netErr.Timeout():
		u.Cause, u.Fix = CauseTimeout, "check the network and the load of that host"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.ErrClosedPipe),
		errors.Is(err, net.ErrClosed), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		u.Cause, u.Fix = CauseCut, "Redis or something between closed the connection"
	case handshake != nil:
		u.Cause, u.Fix = CauseTLS, "check that both sides speak TLS and trust the certificate"
	}
	if handshake != nil && u.Cause != CauseTLS {
		u.Fix += "; does it speak TLS there?"
	}
	return u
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
