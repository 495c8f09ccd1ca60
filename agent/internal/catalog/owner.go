package catalog

import (
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/selector"
)

// nextOwner implements Next for the policy "owner": it returns the instance that owns the shard of
// q.Key, and never falls back to another one. In a sharded service, the elected owner of each
// shard registers an instance whose ID names that shard.
func (c *Catalog) nextOwner(q api.NextQuery) (api.Next, error) {
	if q.Service == "" || q.Key == "" || q.Explain {
		return api.Next{}, api.KindBadRequest.Problem("the \"owner\" policy needs a service and a key, and does not support explain",
			"run `peer next --policy owner --key KEY SERVICE`; `peer shards` shows all owners")
	}
	state := c.State()
	shardID, err := election.InstanceForKey(state.view, q.Service, q.Key)
	if err != nil {
		return api.Next{}, api.KindNoOwner.Problem(err.Error(),
			"see `peer shards`; start candidates with "+hint.Command("peer elect --shards K --service %v", q.Service))
	}
	problem := "has no owner"
	if service := state.Find(q.Service); service != nil {
		for _, e := range service.Endpoints {
			switch {
			case e.Service.ID != shardID:
			case e.Status() == rotation.Out: // nothing else can serve the shard, so damping does not count
				problem = fmt.Sprintf("is owned by %s, which is out of rotation: %s", e.Member.Name, e.IneligibleReason())
			case !e.matches(q):
				problem = fmt.Sprintf("is owned by %s, which the request excludes", e.Member.Name)
			default:
				c.picks.OK.Add(1)
				return api.Next{Schema: api.SchemaNext, Policy: api.PolicyOwner, Peers: []api.NextPeer{apiPeer(e, selector.Live)}}, nil
			}
		}
	}
	c.picks.NoPeer.Add(1)
	return api.Next{}, api.KindNoOwner.Problem(fmt.Sprintf("%s, the shard of the key %.80q, %s", shardID, q.Key, problem),
		"try again, because a handover may be in progress; if the error persists, see `peer shards`")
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
