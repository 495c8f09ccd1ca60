package balance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
)

// A follower is the state of a Watch's goroutine.
type follower struct {
	*Watch
	instance string   // instance ID of the agent that answered last
	home     string   // this program's zone
	name     string   // the agent's member name
	hosts    []string // the members among which Config.Subset divides the instances
}

// follow updates the view until ctx is done.
func (w *Watch) follow(ctx context.Context) {
	f := follower{Watch: w, home: w.cfg.Home}
	opts := api.FollowOptions{Wait: w.cfg.Wait, Settle: w.cfg.Settle, OnAgent: f.onAgent}
	if w.cfg.Service == "" {
		for m, err := range w.client.FollowMembers(ctx, api.MembersQuery{}, opts) {
			peers, atHome := w.cfg.peersFromMembers(m.Members, f.home)
			f.apply(View{Index: m.Index, Known: len(m.Members), Peers: peers}, f.setter(atHome), err)
		}
		return
	}
	for g, err := range w.client.FollowService(ctx, w.cfg.Service, api.ServicesQuery{}, opts) {
		if err != nil {
			f.apply(View{}, nil, err)
		} else {
			f.applyService(ctx, g)
		}
	}
}

// applyService updates the view and the selector from g.
func (f *follower) applyService(ctx context.Context, g api.ServiceGroup) {
	v := View{Index: g.Index, Known: len(g.Instances)}
	old := f.view.Load()
	defer f.inFlight.update(g.Instances) // deferred until failed instances are out of rotation
	if f.cfg.Policy == Owner {
		v.Peers, _ = f.cfg.peersFromInstances(g.Instances, f.home)
		f.apply(v, func(peers []*Peer) { f.owners.Store(newOwners(g.Instances, peers)) }, nil)
		return
	}
	if g.Since != 0 && g.Since == old.Index && f.cfg.Subset == 0 && f.cfg.ZoneTag == "" {
		peers, set := f.applyDelta(old.Peers, g)
		v.Peers = peers
		f.apply(v, set, nil)
		return
	}
	all, atHome := f.cfg.peersFromInstances(g.Instances, f.home)
	if f.cfg.Subset == 0 {
		v.Peers = all
		f.apply(v, f.setter(atHome), nil)
		return
	}
	// Remove lost instances at once: finding their replacements takes a request.
	if left := intersect(all, old.Peers); 0 < len(left) && len(left) < len(old.Peers) {
		v.Peers = left
		f.apply(v, f.peers.Set, nil)
	}
	v.Peers, atHome = f.subset(ctx, all, atHome)
	f.apply(v, f.setter(atHome), nil)
}

// setter returns a function that sets all peers of the selector. atHome is the number of
// known peers in this zone.
func (f *follower) setter(atHome int) func([]*Peer) {
	return func(peers []*Peer) {
		f.peers.SetHome(atHome)
		f.peers.Set(peers)
	}
}

// applyDelta applies the changes in g to the peers in old. It returns the new list, and a
// function that makes the same change in the selector. With thousands of instances that
// is much less work than replacing all.
func (f *follower) applyDelta(old []*Peer, g api.ServiceGroup) ([]*Peer, func([]*Peer)) {
	peers := slices.Clone(old)
	var updated []*Peer
	var removed []string
	for _, n := range g.Nodes {
		from, to := equalRange(peers, func(p *Peer) int { return strings.Compare(p.Name, n) })
		first, last := equalRange(g.Instances, func(i api.ServiceInstance) int { return strings.Compare(i.Node, n) })
		onNode, _ := f.cfg.peersFromInstances(g.Instances[first:last], f.home)
		for _, p := range peers[from:to] {
			if !slices.ContainsFunc(onNode, func(q *Peer) bool { return q.id() == p.id() }) {
				removed = append(removed, p.id())
			}
		}
		updated = append(updated, onNode...)
		peers = slices.Replace(peers, from, to, onNode...)
	}
	return peers, func([]*Peer) { f.peers.Change(updated, removed) }
}

// equalRange returns the range of a sorted list for which compare returns 0.
func equalRange[E any](in []E, compare func(E) int) (from, to int) {
	from = sort.Search(len(in), func(i int) bool { return compare(in[i]) >= 0 })
	for to = from; to < len(in) && compare(in[to]) == 0; to++ {
	}
	return from, to
}

// onAgent records the agent's instance, name and zone. It is called for each start of the
// agent.
func (f *follower) onAgent(ctx context.Context, st api.Status) error {
	if f.cfg.ZoneTag != "" && f.cfg.Home == "" {
		m, err := f.client.Member(ctx, st.Node.Name)
		if err != nil {
			return fmt.Errorf("ask for the agent's own zone: %w", err)
		}
		f.home = m.Tags[f.cfg.ZoneTag]
	}
	f.instance = st.Node.Instance
	f.name = st.Node.Name
	return nil
}

// intersect returns the peers of now that are also in old. Both are sorted.
func intersect(now, old []*Peer) (out []*Peer) {
	for _, p := range now {
		if _, found := slices.BinarySearchFunc(old, p, byName); found {
			out = append(out, p)
		}
	}
	return out
}

// apply publishes v and updates the selector with set. If err is not nil, it publishes the
// old view with that error.
func (f *follower) apply(v View, set func([]*Peer), err error) {
	old := f.view.Load()
	if err != nil {
		v = *old
		v.Err = err
		v.Tries++
		if errors.Is(err, api.ErrUnsettled) {
			v.Tries = 0 // the agent answers
		}
		f.publish(v, false)
		return
	}
	v.Service = old.Service
	v.Instance = f.instance
	v.Changed = old.Changed
	v.Heard = time.Now()
	changed := old.Changed.IsZero() || !slices.EqualFunc(v.Peers, old.Peers, (*Peer).same)
	if changed {
		v.Changed = v.Heard
	}
	set(v.Peers) // even if unchanged, for new round-trip times
	f.publish(v, changed)
}

// publish stores v, and calls Config.OnChange if its peers have changed, or if the agent
// has failed or recovered.
func (f *follower) publish(v View, changed bool) {
	old := f.view.Load()
	f.view.Store(&v)
	previous := f.updated.Swap(new(make(chan struct{})))
	close(*previous)
	if changed && old.Changed.IsZero() {
		close(f.ready)
	}
	agentStateChanged := (v.Err == nil) != (old.Err == nil)
	if f.cfg.OnChange != nil && (changed || agentStateChanged) {
		f.cfg.OnChange(v)
	}
}
