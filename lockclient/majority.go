package lockclient

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/lockclient/internal/backend"
	"github.com/peerhq/peer/lockclient/internal/script"
)

// This file and term.go are the client's part of the rules that keep a lock exclusive when Redis fails.
// internal/script/README.md explains them, and the words that the code uses.

const (
	// minConfirmTimeout leaves a replica time to answer on a busy host, however short the time to live.
	minConfirmTimeout = 100 * time.Millisecond
	// grantConfirmDivisor gives a grant the same part of its time to live as Config.WaitReplicas does.
	grantConfirmDivisor = 4
	// renewalConfirmDivisor ends a renewal's WAIT before its connection is suspected, after TTL/8.
	renewalConfirmDivisor = 12
)

// A serverCount is Config.Servers: the number of Redis servers, or 0 if the rules are off.
type serverCount int

// replicas returns how many replicas must confirm a write.
func (n serverCount) replicas() int { return int(n) / 2 }

// canBeReplaced reports whether the other servers can make a majority without the primary.
func (n serverCount) canBeReplaced() bool { return n >= 3 }

// within returns the confirmation that a write needs, with about this timeout.
func (n serverCount) within(timeout time.Duration) backend.Confirmation {
	if n.replicas() == 0 {
		return backend.Confirmation{}
	}
	return backend.Confirmation{Replicas: n.replicas(), Timeout: min(max(timeout, minConfirmTimeout), maxReplicaWait)}
}

// forGrant is within for an acquisition with this time to live.
func (n serverCount) forGrant(ttl time.Duration) backend.Confirmation {
	confirm := n.within(ttl / grantConfirmDivisor)
	confirm.CountSyncs = n.canBeReplaced()
	return confirm
}

// runConfirmed is like store.run, but also asks the replicas. If the script has written, pass the
// result to checkConfirmed.
func (c *Client) runConfirmed(ctx context.Context, call script.Call, confirm backend.Confirmation) backend.Result {
	r := c.store.DoConfirmed(ctx, backend.Command(call), confirm)
	r.Err = asUnavailable(r.Err, call.Key)
	return r
}

// checkConfirmed returns an error unless a majority has the write whose result is r.
func (c *Client) checkConfirmed(r backend.Result) error { return c.checkConfirmedBy(r, 0) }

// checkConfirmedBy is checkConfirmed if that many replicas are known to respond.
func (c *Client) checkConfirmedBy(r backend.Result, responding int) error {
	if r.Confirmed >= c.servers.replicas() {
		c.terms.recordConfirmation()
		return nil
	}
	c.terms.doubtMajority()
	addr, hint := c.store.Primary()
	fix := fmt.Sprintf("check that the other Redis servers are running and connected, and lag by less than %v; `INFO replication` lists them", maxReplicaWait)
	cause := noMajorityError{confirmed: r.Confirmed, servers: c.servers}
	if responding >= c.servers.replicas() {
		cause.lagging = true
		fix = "check the load and the disks of the replicas, and the network to them"
	} else if c.rules().Assumed {
		fix += "; if there is only one server, set " + backend.MajorityOfOne()
	}
	return asUnavailable(&backend.Error{Addr: addr, Cause: backend.CauseReadOnly, Action: backend.Retry, Err: cause, Fix: fix + hint}, "")
}

// confirmedOutcome is outcomeErr for a renewal, which fails unless a majority has it.
func (c *Client) confirmedOutcome(r backend.Result) error {
	if err := outcomeErr(r); err != nil {
		return c.explainRefusal(err)
	}
	return c.checkConfirmed(r)
}

// A noMajorityError means that too few replicas have confirmed a write.
type noMajorityError struct {
	confirmed int
	servers   serverCount
	lagging   bool // enough replicas are connected
}

func (e noMajorityError) Error() string {
	text := fmt.Sprintf("the primary has no majority: %d of %d replicas confirmed a write, and a majority of %d servers requires %d",
		e.confirmed, e.servers-1, e.servers, e.servers.replicas())
	if e.lagging {
		text += fmt.Sprintf("; the replicas are connected, but lag by more than %v", maxReplicaWait)
	}
	return text
}

func (noMajorityError) Unwrap() error { return ErrNotReplicated }

// errTermContinues tells sendAcquire to ask again: the term was in doubt, but has turned out to be old
// enough.
var errTermContinues = errors.New("the primary's term was reviewed")

// applyMajority applies both rules to the reply to r's acquisition. answer and err are the decoded
// reply. It returns why r cannot be granted, or errTermContinues, or else err.
func (c *Client) applyMajority(ctx context.Context, r *request, reply backend.Result, answer script.Answer, err error) error {
	var young *script.YoungTermError
	var unrecorded *script.UnrecordedTermError
	var term script.Term
	switch {
	case err == nil && answer.Held:
		c.terms.remember(answer.TermBegan)
		err = c.checkConfirmed(reply)
		if err != nil || r.Servers == 0 || c.servers.isReviewed(answer, reply) {
			return err
		}
		term, err = c.confirmTerm(ctx)
	case errors.As(err, &young):
		return c.pausedError(young.Left, young.Evicts)
	case errors.As(err, &unrecorded):
		term, err = c.recordTerm(ctx, unrecorded.ID, reply)
	default:
		return c.explainRefusal(err)
	}
	if err != nil {
		return err
	}
	if term.Age >= r.TTL {
		return errTermContinues
	}
	c.terms.checkSoon()
	return c.pausedError(r.TTL-term.Age, term.Evicts)
}

// isReviewed reports whether the review of the term covers every replica that has confirmed a grant.
func (n serverCount) isReviewed(grant script.Answer, reply backend.Result) bool {
	if n.canBeReplaced() {
		return grant.FullSyncs == reply.FullSyncs || grant.FullSyncs == script.AnyFullSyncs
	}
	return grant.FullSyncs != script.NotReviewed
}

// undecidedError returns the error for a review that has no verdict yet.
func (c *Client) undecidedError() error {
	c.terms.doubtMajority()
	return asUnavailable(&backend.Error{
		Addr: c.store.Addr, Cause: backend.CauseReadOnly, Action: backend.Retry, Err: undecidedTermError{},
		Fix: "wait a few seconds, until that replica responds or is given up",
	}, "")
}

// An undecidedTermError means that one replica has needed a full sync, and another has yet to show
// that it has stayed.
type undecidedTermError struct{}

func (undecidedTermError) Error() string {
	return "the primary may have been replaced: a replica has needed a full sync, and another has not responded since"
}

func (undecidedTermError) Unwrap() error { return ErrNotReplicated }

// pausedError returns the error for a lock that is paused for the time left.
func (c *Client) pausedError(left time.Duration, serverEvicts bool) error {
	if serverEvicts {
		return c.evictionError()
	}
	return asUnavailable(&backend.Error{
		Addr: c.store.Addr, Cause: string(CauseNewPrimary), Action: backend.Retry, Err: pauseError{left},
		Fix: "wait; each lock is paused for its time to live after a failover, restart, flush or eviction",
	}, "")
}

// A pauseError means that a new primary is waiting out the old one.
type pauseError struct{ left time.Duration }

func (e pauseError) Error() string {
	seconds := (e.left + time.Second - 1).Truncate(time.Second)
	return fmt.Sprintf("locks are paused for another %v, until any earlier holder has stopped", seconds)
}

// pauseLeft returns how much longer the lock is paused if err has CauseNewPrimary.
func pauseLeft(err error) (left time.Duration, paused bool) {
	pause, paused := errors.AsType[pauseError](err)
	return pause.left, paused
}
