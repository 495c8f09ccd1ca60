package jobs

import (
	"context"
	"fmt"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/ledger"
	"github.com/peerhq/peer/lockclient"
)

// APISuspension converts a stored suspension.
func APISuspension(s ledger.Suspension) api.Suspension {
	out := api.Suspension{Name: s.Name, Reason: s.Reason, By: s.By, Since: s.Since}
	if !s.Until.IsZero() {
		out.Until = new(s.Until)
	}
	if !s.Skipped.Before(s.Since) { // otherwise that was an earlier suspension
		out.Skipped = s.Skipped
	}
	return out
}

// ReadSuspension returns the suspension of name, or nil if none is in force.
func ReadSuspension(ctx context.Context, c *lockclient.Client, name string) (*api.Suspension, error) {
	s, now, err := Ledger(c).Suspension(ctx, name)
	if !s.InForce(now) {
		return nil, err
	}
	return new(APISuspension(s)), err
}

// SuspendRefusal returns the *api.Problem with which a suspension of name is refused unless it is forced, or nil.
func SuspendRefusal(name string, work api.Work) error {
	switch {
	case !work.Known:
		return api.KindNoLock.Problem(fmt.Sprintf("%q is not a known job or election", name),
			"see `peer jobs` and `peer shards` for the names; to suspend it before its first run, pass --force")
	case len(work.Obstacles) > 0:
		return api.KindNotPossible.Problem(fmt.Sprintf("%q would keep running: %s", name, strings.Join(work.Obstacles, "; ")),
			"to suspend it all the same, pass --force")
	}
	return nil
}

// NotSuspended returns the *api.Problem with which a resume of name is refused.
func NotSuspended(name string) error {
	return api.KindNoLock.Problem(fmt.Sprintf("%q is not suspended", name), "`peer status` lists the suspensions")
}
