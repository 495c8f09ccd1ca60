package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/lockinfo"
)

// checkCandidate returns an error unless this host has a candidate in the election name that
// could do the work, but for trouble elsewhere.
func checkCandidate(ctx context.Context, c *api.Client, name string) error {
	self, err := c.Tags(ctx) // the cheapest answer that has the agent's name
	if err != nil {
		return err
	}
	errNone := fmt.Errorf("%s has no candidate in the election %s", self.Node, name)
	all, err := c.BriefShards(ctx) // every host's probe calls this
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all.Elections, func(set api.ShardSet) bool { return set.Name == name })
	if i < 0 {
		return errNone
	}
	set := all.Elections[i]
	host, found := lockinfo.CandidateOfHost(set, self.Node)
	switch {
	case slices.ContainsFunc(set.Conflicts, func(c api.ShardConflict) bool { return c.Node == self.Node }):
		return fmt.Errorf("the candidate on %s uses a different number of shards from the other candidates in %s", self.Node, name)
	case !found:
		return errNone
	}
	why, err := troubleOf(ctx, c, set, host)
	if why != "" {
		return fmt.Errorf("the candidate on %s in %s: %s", self.Node, name, why)
	}
	return err
}

// troubleOf returns what keeps the candidate of this host from working, or "".
func troubleOf(ctx context.Context, c *api.Client, set api.ShardSet, host api.ShardHost) (string, error) {
	reason := cmp.Or(host.Reason, string(host.Ineligible))
	switch {
	case host.Ineligible == api.IneligibleFailing:
		return reason, nil
	case host.Ineligible == api.IneligibleUnreachable && host.Owned == 0:
		// An isolated candidate yields its shards. If it keeps them, no better one is left.
		return reason, nil
	case host.Ineligible == api.IneligibleNoRedis:
		status, err := c.Status(ctx)
		if err != nil || isRedisOutage(status.Locks.Backend, set, host) {
			return "", err
		}
		return reason, nil
	case host.Owned > 0 && set.Service != "":
		return troubleOfWorkers(ctx, c, set)
	}
	return "", nil
}

// isRedisOutage reports whether others than the candidate on host lack Redis too, and none has it.
func isRedisOutage(agent api.LockBackend, set api.ShardSet, host api.ShardHost) bool {
	state := lockinfo.RedisStateOf(agent)
	confirmed := state != lockinfo.RedisNone
	for _, other := range set.Hosts {
		switch {
		case other.Node == host.Node:
		case other.Ineligible == api.IneligibleNoRedis:
			confirmed = true
		case other.Owned > 0:
			return false
		}
	}
	return confirmed && state != lockinfo.RedisUp
}

// troubleOfWorkers reports workers of which none has passed its check, once the status does. Until
// then they may be starting.
func troubleOfWorkers(ctx context.Context, c *api.Client, set api.ShardSet) (string, error) {
	service, _ := c.Service(ctx, set.Service, api.ServicesQuery{}) // it may have no instance yet
	own := slices.DeleteFunc(service.Instances, func(i api.ServiceInstance) bool { return !i.Self })
	if len(own) == 0 || slices.ContainsFunc(own, func(i api.ServiceInstance) bool { return i.Health != api.HealthCritical }) {
		return "", nil
	}
	status, err := c.Status(ctx)
	if slices.ContainsFunc(status.Elections.Stalled, func(e api.StalledElection) bool { return e.Name == set.Name }) {
		return "none of its workers passes its check", nil
	}
	return "", err
}
