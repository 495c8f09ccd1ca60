package balance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/peerhq/peer/selector"
)

// ErrClosed is the cause when a Watch is closed during a wait for its first view, the
// list of peers from the local agent.
var ErrClosed = errors.New("balance: closed")

// NoPeersError says why no peer could be picked. It unwraps to the selector's error
// (ErrNoPeers, ErrNoMatch or a context's error) or ErrNoOwner, and to the agent's error.
type NoPeersError struct {
	Service string        // "" if the Watch follows the cluster's members
	Known   int           // instances that the agent knows, none of which could be picked
	Age     time.Duration // time since the agent confirmed the view; negative without a view
	Err     error         // the selector's error
	Agent   error         // error of the last request to the agent; nil while the agent answers
}

// Error describes the error in one line.
func (e *NoPeersError) Error() string {
	subject := "service " + e.Service
	if e.Service == "" {
		subject = "the cluster"
	}
	s := fmt.Sprintf("no peer of %s is available: ", subject)
	switch {
	case e.Age < 0:
		s += "the agent has not answered yet"
		if e.Agent == nil && e.Err == selector.ErrNoPeers { // the caller did not wait
			s += "; Ready and NextWait wait for it"
		}
	case e.Known == 0:
		s += "none is known"
	default:
		s += fmt.Sprintf("%d known, none of them eligible", e.Known)
	}
	s += fmt.Sprintf(" (%v)", e.Err)
	if e.Agent != nil {
		if e.Age >= 0 {
			s += fmt.Sprintf("; as of %v ago", e.Age.Round(time.Millisecond))
		}
		s += ": " + e.Agent.Error()
	}
	return s
}

// Unwrap returns both causes.
func (e *NoPeersError) Unwrap() []error {
	if e.Agent == nil {
		return []error{e.Err}
	}
	return []error{e.Err, e.Agent}
}

// errTryTimeout ends a try that exceeded Transport.TryTimeout.
var errTryTimeout error = tryTimeoutError{}

// errHostDown ends a try when the agent on the peer's host has failed and the peer does not
// answer a probe either.
var errHostDown = errors.New("its host is down")

// causeOf returns errHostDown if that is why the try's context ctx was canceled, and otherwise
// err. HTTP/2 reports only that the context was canceled.
func causeOf(ctx context.Context, err error) error {
	if context.Cause(ctx) == errHostDown {
		return errHostDown
	}
	return err
}

// errHedgeLost cancels the slower try of a hedged request (one sent to two peers), if it is
// still running long after the faster try has succeeded.
var errHedgeLost = errors.New("timed out long after another peer answered the hedged request")

type tryTimeoutError struct{}

func (tryTimeoutError) Error() string   { return "no response before the per-try timeout" }
func (tryTimeoutError) Timeout() bool   { return true }
func (tryTimeoutError) Temporary() bool { return true }

// Try is one attempt to send a request to a peer.
type Try struct {
	Peer   *Peer
	Status int           // the HTTP status code; 0 if there was no answer
	Err    error         // why there was no answer, or nil
	Took   time.Duration // time until the answer's header or the error

	retryStatus bool // Status is one of Transport.RetryStatus
	unsent      bool // nothing of the request was sent
	callerFault bool // the request itself caused the error, not the peer
}

// String returns the peer and the result.
func (t Try) String() string {
	result := fmt.Sprintf("answers %d", t.Status)
	if t.Err != nil {
		result = t.Err.Error()
	}
	return fmt.Sprintf("%s (%s): %s", t.Peer.Name, t.Peer.HostPort(), result)
}

// TriedError means that all attempts to send a request failed, the last one without a response.
// It unwraps to the errors of all tries.
type TriedError struct {
	Service string
	Tries   []Try // one or more, each to a different peer
	// NoBudget says that the request was not retried because the retry budget was spent.
	NoBudget bool
}

// Error lists the result of each try.
func (e *TriedError) Error() string {
	from := ""
	if n := len(e.Tries); n > 1 {
		from = fmt.Sprintf(" from any of %d peers", n)
	}
	results := make([]string, len(e.Tries))
	for i, t := range e.Tries {
		results[i] = t.String()
	}
	why := ""
	if e.NoBudget {
		why = "; not retried on another peer, because too many requests are failing (the retry budget is spent)"
	}
	return fmt.Sprintf("service %s: no answer%s: %s%s", e.Service, from, strings.Join(results, "; "), why)
}

// Unwrap returns the error of each try that has one.
func (e *TriedError) Unwrap() []error {
	var out []error
	for _, t := range e.Tries {
		if t.Err != nil {
			out = append(out, t.Err)
		}
	}
	return out
}

// Timeout reports whether the last try timed out, as in net.Error.
func (e *TriedError) Timeout() bool {
	var t interface{ Timeout() bool }
	return errors.As(e.Tries[len(e.Tries)-1].Err, &t) && t.Timeout()
}
