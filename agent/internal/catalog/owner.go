package catalog

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/selector"
)

// isSharded reports whether the key of q belongs to a shard, even if the last candidate of q.Service
// has just stopped.
func (c *Catalog) isSharded(q api.NextQuery) bool {
	return election.IsSharded(c.State().view, q.Service) || time.Now().Before(c.handoverEnd(q))
}

// handoverEnd returns when the handoverWindow of the shard of q.Key ends, or the zero time.
func (c *Catalog) handoverEnd(q api.NextQuery) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.graces.vacancies.end(q.Service, q.Key)
}

// nextOwner implements Next for the policy "owner": it returns the instance that owns the shard of
// q.Key, and never falls back to another one. In a sharded service, the elected owner of each
// shard registers an instance whose ID names that shard.
func (c *Catalog) nextOwner(q api.NextQuery) (api.Next, error) {
	if q.Service == "" || q.Key == "" {
		return api.Next{}, api.KindBadRequest.Problem("the \"owner\" policy needs a service and a key",
			"run `peer next --policy owner --key KEY SERVICE`; `peer shards` shows all owners")
	}
	if q.Explain {
		return c.explainOwner(q)
	}
	for {
		state := c.State()
		owner, err := state.findOwner(q)
		if err == nil {
			c.picks.OK.Add(1)
			return ownerResponse(owner), nil
		}
		if owner != nil || !c.awaitHandover(state, q) {
			c.picks.NoPeer.Add(1)
			return api.Next{}, err
		}
		if err := c.cfg.CheckSettled(); err != nil { // the agent may have begun to stop during the wait
			return api.Next{}, err
		}
	}
}

func (c *Catalog) explainOwner(q api.NextQuery) (api.Next, error) {
	owner, err := c.State().findOwner(q)
	if err != nil {
		return api.Next{}, err
	}
	out := ownerResponse(owner)
	entry := owner.explainEntry(0, "owns "+owner.Service.ID+", the shard of the key")
	entry.Tier = out.Peers[0].Tier
	entry.Share = 1
	out.Explain = []api.Standing{entry}
	return out, nil
}

func ownerResponse(owner *Endpoint) api.Next {
	return api.Next{Schema: api.SchemaNext, Policy: api.PolicyOwner, Peers: []api.NextPeer{apiPeer(owner, selector.Live)}}
}

// findOwner returns the instance in rotation that owns the shard of q.Key, or nil. The error says why
// q cannot have one. It returns both if the filters of q exclude the owner.
func (s *State) findOwner(q api.NextQuery) (owner *Endpoint, err error) {
	shardID, err := election.InstanceForKey(s.view, q.Service, q.Key)
	if err != nil {
		return nil, api.KindNoOwner.Problem(err.Error(),
			"see `peer shards`; start candidates with "+hint.Command("peer elect --shards K --service %v", q.Service))
	}
	problem := "has no owner"
	if service := s.Find(q.Service); service != nil {
		for _, e := range service.Endpoints {
			switch {
			case e.Service.ID != shardID:
			case !e.Healthy(): // nothing else can serve the shard, so damping does not count
				problem = fmt.Sprintf("is owned by %s, which is out of rotation: %s", e.Member.Name, e.IneligibleReason())
			case !e.matches(q):
				owner = e
				problem = fmt.Sprintf("is owned by %s, which the request excludes", e.Member.Name)
			default:
				return e, nil
			}
		}
	}
	return owner, api.KindNoOwner.Problem(fmt.Sprintf("%s, the shard of the key %.80q, %s", shardID, q.Key, problem),
		"try again, because a handover may be in progress; if the error persists, see `peer shards`")
}

// awaitHandover waits while the shard of q.Key may be changing hands, and reports whether there is a
// newer View than that of s. An agent that has just restarted may have missed the loss of the owner.
func (c *Catalog) awaitHandover(s *State, q api.NextQuery) bool {
	deadline := c.handoverEnd(q)
	if c.settledAt.After(deadline) && election.IsSharded(s.view, q.Service) {
		deadline = c.settledAt
	}
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	return ctx.Err() == nil && c.cfg.WaitForChange(ctx, s.view.Index) == nil
}

// matches reports whether e passes the filters of q.
func (e *Endpoint) matches(q api.NextQuery) bool {
	for k, v := range q.Tags {
		if !hasTag(e.Member.Tags, k, v) {
			return false
		}
	}
	return !slices.ContainsFunc(q.Exclude, e.matchesRef) &&
		!slices.ContainsFunc(q.ServiceTags, func(t string) bool { return !slices.Contains(e.Service.Tags, t) })
}
