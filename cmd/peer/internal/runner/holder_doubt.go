//go:build unix

package runner

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// A holderDoubt decides when a job whose request has failed may believe that another host runs it. The
// holder may instead be a grant that its requester never got, and is about to withdraw. If all hosts
// took that for a running job, the job would run nowhere.
//
// The zero value, for a job without a failure, believes every holder.
type holderDoubt struct {
	afterOutage bool
	// lackedMajority is set if Redis has responded but could not confirm the grant. It then continues to
	// make grants that last only a second, so only a holder that is seen twice is believed.
	lackedMajority bool
	lastSeen       lockclient.Holder
	// unstored is the failure to store --at-least. Redis may have stored it after all, and then keeps
	// the lock for a run that never began, so the job reports this error instead of skipping.
	unstored error
}

// recordFailure records a request that has failed because Redis or the agent was unavailable.
func (d *holderDoubt) recordFailure(err error) {
	d.afterOutage = true
	if u, ok := errors.AsType[*lockclient.UnavailableError](err); ok && u.Cause == lockclient.CauseReadOnly {
		d.lackedMajority = true
	}
	if errors.Is(err, ErrNotStored) {
		d.unstored = err
	}
}

// asksAgain reports whether to repeat a request that holder has blocked. hasTime is false once
// --connect-wait has passed.
func (d *holderDoubt) asksAgain(holder lockclient.Holder, hasTime bool) bool {
	changed := holder.Node != d.lastSeen.Node || !holder.Since.Equal(d.lastSeen.Since)
	unproven := d.lackedMajority && changed && hasTime
	again := d.afterOutage || unproven
	d.afterOutage = false
	d.lastSeen = holder
	return again
}

var errAbandonedGrant = lockinfo.GrantLost(errors.New("it was granted to a request that an outage had interrupted, and stays taken until it expires"))

// isOwnAbandonedGrant reports whether holder is an earlier request of this process, as when Redis grants the lock
// to an agent that has ended. Process IDs repeat across the containers of a host, so a holder whose run is in the
// history is believed. Without a history, such a look-alike makes this command fail, which is safer than skipping.
func (a *Attempt) isOwnAbandonedGrant(ctx context.Context, holder lockclient.Holder) bool {
	if holder.PID != os.Getpid() || holder.Finished {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	if node, err := a.locks.Node(ctx); err == nil && holder.Node != cmp.Or(a.request.Node, node) {
		return false
	}
	runs, _ := a.locks.Jobs().Runs(ctx, a.request.Name)
	return !slices.ContainsFunc(runs, func(run api.Run) bool { return run.Node == holder.Node && !run.Started.Before(holder.Since) })
}
