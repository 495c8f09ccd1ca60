package election

import (
	"slices"
	"strconv"
	"sync"

	"github.com/peerhq/peer/cluster"
)

type shardKey struct {
	election string
	shard    int
}

// claimKey identifies a claim: one member's gossiped report that it owns a shard.
type claimKey struct {
	shardKey
	fence  uint64
	member cluster.Instance
}

// Resolver decides between members that claim to own the same shard: the claim with the
// highest fence (the fencing token of the shard's lock) wins. All code that reports owners or
// instances reads its View, so no response lists two owners of a shard.
//
// A claim is superseded once any View has shown a higher fence for its shard. It stays
// superseded for as long as it is announced, so a former owner does not come back when its
// successor disappears. To miss no higher fence, the caller must call View after each change
// of the cluster. A Resolver is safe for concurrent use.
type Resolver struct {
	source func() *cluster.View

	mu         sync.Mutex
	view       *cluster.View
	superseded map[claimKey]bool
	filters    map[cluster.Instance]memberFilter
}

// memberFilter lists the claims that View hides from one member's record.
type memberFilter struct {
	hidden []claimKey
	index  uint64 // the View.Index (change counter) at which hidden last changed
}

// NewResolver returns a Resolver of the Views that source returns.
func NewResolver(source func() *cluster.View) *Resolver {
	return &Resolver{source: source, view: &cluster.View{}}
}

// View returns the newest View without the losing claims and the service instances announced for
// them. It raises a member's Index (change counter) whenever the set of that member's hidden
// claims changes, even if the member's own record has not changed.
func (r *Resolver) View() *cluster.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v := r.source(); v.Index != r.view.Index {
		r.view = r.resolve(v)
	}
	return r.view
}

// Superseded reports whether a higher fence was seen for the shard of a member's claim.
func (r *Resolver) Superseded(member cluster.Instance, election string, c cluster.Claim) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.superseded[claimKey{shardKey{election, c.Shard}, c.Fence, member}]
}

// resolve returns v without the losing claims, and updates r.superseded and r.filters. The caller
// holds r.mu.
func (r *Resolver) resolve(v *cluster.View) *cluster.View {
	type winner struct {
		fence  uint64
		member *cluster.Member
	}
	winners := map[shardKey]winner{}
	for i := range v.Members {
		m := &v.Members[i]
		for _, c := range m.Candidates {
			for _, o := range c.Owned {
				// A restarted agent appears as two members, the old and the new incarnation, which
				// announce the same claim. The live member wins the tie.
				k := shardKey{c.Election, o.Shard}
				w := winners[k]
				winsTie := o.Fence == w.fence && m.Live() && !w.member.Live()
				if o.Fence > w.fence || winsTie {
					winners[k] = winner{o.Fence, m}
				}
			}
		}
	}
	out := v
	superseded := map[claimKey]bool{}
	filters := map[cluster.Instance]memberFilter{}
	for i := range v.Members {
		m := &v.Members[i]
		var hidden []claimKey
		for _, c := range m.Candidates {
			for _, o := range c.Owned {
				k := claimKey{shardKey{c.Election, o.Shard}, o.Fence, m.Instance}
				w := winners[k.shardKey]
				if w.fence > o.Fence || r.superseded[k] {
					superseded[k] = true
				}
				if superseded[k] || w.member != m {
					hidden = append(hidden, k)
				}
			}
		}
		filter := r.filters[m.Instance]
		if !slices.Equal(filter.hidden, hidden) {
			filter = memberFilter{hidden, v.Index}
		}
		if hidden == nil && filter.index <= m.Index {
			continue
		}
		if out == v {
			out = &cluster.View{Index: v.Index, Members: slices.Clone(v.Members)}
		}
		filters[m.Instance] = filter
		out.Members[i] = filter.apply(*m)
	}
	r.superseded = superseded
	r.filters = filters
	return out
}

// apply returns m without the hidden claims and their instances.
func (f memberFilter) apply(m cluster.Member) cluster.Member {
	hidden := map[shardKey]bool{}
	for _, k := range f.hidden {
		hidden[k.shardKey] = true
	}
	m.Index = max(m.Index, f.index)
	m.Services = slices.DeleteFunc(slices.Clone(m.Services), func(s cluster.Service) bool {
		c, elected := CandidateOf(&m, &s)
		shard, _ := strconv.Atoi(s.Meta["shard"])
		return elected && hidden[shardKey{c.Election, shard}]
	})
	m.Candidates = slices.Clone(m.Candidates)
	for i, c := range m.Candidates {
		m.Candidates[i].Owned = slices.DeleteFunc(slices.Clone(c.Owned), func(o cluster.Claim) bool { return hidden[shardKey{c.Election, o.Shard}] })
	}
	return m
}
