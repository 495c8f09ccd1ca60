// Package handover is the operator's side of `peer handover`. It chooses the successor, publishes a
// request that the leader reads, and waits for the result. The request is a hold on a shared lock
// (api.RequestsLock), taken with elector.Publisher.Publish.
//
// The package never releases a lock by force: the leader stops its child process (COMMAND) and
// releases the lock itself. The request is withdrawn when Run returns, but a leader that has
// already read it still steps down.
package handover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/elector"
	"github.com/peerhq/peer/internal/app/elector/rules"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/retry"
	"github.com/peerhq/peer/lockclient"
)

const (
	pollInterval = 50 * time.Millisecond
	// registerTimeout is how long a new leader may take to register as a candidate.
	registerTimeout = 2 * time.Second
	// passOnTimeout is how long to wait for another standby to pass the lock on. The lock is
	// granted in queue order, so a standby ahead of the successor gets it first. That standby
	// normally sees the request within 1 s and releases the lock. After this timeout it is taken to
	// be the new leader.
	passOnTimeout = 3 * time.Second
	// callTimeout bounds one call to Redis or the agent.
	callTimeout = 10 * time.Second
	// withdrawTimeout bounds the release of the request. If the release fails, the request expires.
	withdrawTimeout = 2 * time.Second
)

// ErrTimeout means that the handover has not ended within Request.Wait.
var ErrTimeout = errors.New("timed out")

// Locks is the lock backend, Redis or the agent: it inspects locks and publishes the request.
type Locks interface {
	Inspect(ctx context.Context, name string) (api.Lock, error)
	elector.Publisher
}

// A Request asks for one handover.
type Request struct {
	Name    string        // the name of the election
	To      string        // the member that should lead, or "" for any
	Drained []string      // the names of the drained members
	Wait    time.Duration // how long to wait for the successor to get the lock
}

// A Result names the leader after a handover and the previous leader. They are the same if
// Request.To was leading already. Fence and PreviousFence are their fencing tokens.
type Result struct {
	Name          string `json:"name"`
	Node          string `json:"node"`
	Fence         uint64 `json:"fence"`
	PreviousNode  string `json:"previous_node"`
	PreviousFence uint64 `json:"previous_fence"`
}

// Run hands the leadership over, and returns when the successor has the lock. If the error is a
// *Refusal, the leader was not asked.
func Run(ctx context.Context, locks Locks, r Request) (Result, error) {
	h := handover{locks: locks, Request: r}
	before, successor, alreadyLeads, err := h.choose(ctx)
	if err != nil {
		return Result{}, err
	}
	after := before
	if !alreadyLeads {
		if after, err = h.requestStepDown(ctx, before, successor); err != nil {
			return Result{}, err
		}
	}
	return Result{Name: r.Name, Node: after.Holder.Node, Fence: after.Fence, PreviousNode: before.Holder.Node, PreviousFence: before.Fence}, nil
}

type handover struct {
	Request
	locks Locks
}

// choose returns the leader's lock and the successor. It retries for registerTimeout while the leader
// has not registered as a candidate.
func (h handover) choose(ctx context.Context) (lock api.Lock, successor string, alreadyLeads bool, err error) {
	deadline := time.Now().Add(registerTimeout)
	for {
		s, err := h.readState(ctx)
		if err != nil {
			return api.Lock{}, "", false, err
		}
		successor, alreadyLeads, refusal := decide(s, h.To)
		if refusal == nil {
			return s.queue.Lock, successor, alreadyLeads, nil
		}
		if !refusal.leaderUnregistered || time.Now().After(deadline) {
			return api.Lock{}, "", false, refusal
		}
		if !retry.Sleep(ctx, pollInterval) {
			return api.Lock{}, "", false, context.Cause(ctx)
		}
	}
}

func (h handover) readState(ctx context.Context) (s electionState, err error) {
	s = electionState{name: h.Name, drained: h.Drained}
	if s.queue.Lock, err = h.inspect(ctx, h.Name); err != nil {
		return s, err
	}
	if len(api.RosterLock(h.Name)) > lockclient.MaxName {
		return s, refuse("the name is too long for a handover: want at most %d bytes", lockclient.MaxName-len(api.RosterLock("")))
	}
	if s.queue.Lock.Holder == nil {
		firstShard, err := h.inspect(ctx, elector.LockName(h.Name, 1, 0))
		s.sharded = firstShard.Holder != nil
		return s, err
	}
	if s.queue.Roster, err = h.inspect(ctx, api.RosterLock(h.Name)); err != nil {
		return s, err
	}
	s.queue.Requests, err = h.inspect(ctx, api.RequestsLock(h.Name))
	return s, err
}

func (h handover) inspect(ctx context.Context, name string) (api.Lock, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return h.locks.Inspect(ctx, name)
}

// requestStepDown publishes the request, and keeps it until the successor has the lock. The request
// always names the successor, so that standbys ahead of it in the queue pass the lock on.
func (h handover) requestStepDown(ctx context.Context, before api.Lock, successor string) (api.Lock, error) {
	publishCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	requestHold, err := h.locks.Publish(publishCtx, api.RequestsLock(h.Name), "", rules.HandoverRequest(before.Fence, successor), 0)
	if err != nil {
		return api.Lock{}, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
		defer cancel()
		_ = requestHold.Release(ctx)
	}()
	after, err := h.awaitSuccessor(ctx, before, successor, requestHold)
	if err != nil {
		return after, fmt.Errorf("%s was asked to hand %s over to %s: %w; %s shows who leads",
			before.Holder.Node, h.Name, successor, err, hint.Command("peer locks %s", h.Name))
	}
	return after, nil
}

// awaitSuccessor waits until the successor has the lock, or another standby keeps it.
func (h handover) awaitSuccessor(ctx context.Context, before api.Lock, successor string, requestHold elector.Lock) (api.Lock, error) {
	deadline := time.Now().Add(h.Wait)
	fence := before.Fence
	fenceSince := time.Now()
	for retry.Sleep(ctx, pollInterval) {
		lock, err := h.inspect(ctx, h.Name)
		if err != nil {
			return lock, err
		}
		if lock.Fence != fence {
			fence = lock.Fence
			fenceSince = time.Now()
		}
		moved := lock.Holder != nil && lock.Fence != before.Fence
		newHolderStays := moved && time.Since(fenceSince) >= passOnTimeout
		switch {
		case moved && lock.Holder.Node == successor:
			return lock, nil
		case newHolderStays && h.To == "" && lock.Holder.Node != before.Holder.Node:
			return lock, nil
		case newHolderStays:
			return lock, fmt.Errorf("%s got the lock instead, and has not passed it on", lock.Holder.Node)
		case !moved && requestHold.Err() != nil:
			return lock, fmt.Errorf("the request was lost: %w", requestHold.Err())
		case time.Now().After(deadline):
			return lock, fmt.Errorf("%w after %v, but it may still be stopping its COMMAND", ErrTimeout, h.Wait)
		}
	}
	return api.Lock{}, context.Cause(ctx)
}
