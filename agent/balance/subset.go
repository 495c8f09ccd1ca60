package balance

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/selector"
)

// subset applies Config.Subset: it returns the peers that programs on this host use. atHome is
// the number of known instances in this zone; the second result is that number scaled to the
// subset, for Selector.SetHome.
//
// subset assumes that every live host in the zone runs such a program, so that all hosts
// compute the same distribution without talking to each other. If the agent does not return the
// members, it uses the last known ones.
func (f *follower) subset(ctx context.Context, peers []*Peer, atHome int) ([]*Peer, int) {
	if len(peers) <= f.cfg.Subset {
		return peers, atHome
	}
	if m, err := f.client.Members(ctx, api.MembersQuery{States: []api.State{api.StateAlive}}); err == nil {
		f.hosts = f.hosts[:0]
		for _, x := range m.Members {
			if !f.zoned() || x.Tags[f.cfg.ZoneTag] == f.home {
				f.hosts = append(f.hosts, x.Name)
			}
		}
	}
	classes := map[int][]*Peer{}
	least := minRTT(peers)
	eligibleAtHome := 0
	for _, p := range peers {
		c := f.class(p, least)
		classes[c] = append(classes[c], p)
		if p.home {
			eligibleAtHome++
		}
	}
	var out []*Peer
	chosenAtHome := 0
	for _, c := range slices.Sorted(maps.Keys(classes)) {
		count := f.cfg.Subset - len(out)
		if others := len(peers) - len(classes[c]); c == 0 && f.zoned() {
			// Other zones replace instances that are missing in this one, as without a
			// subset.
			homeShare := (count*eligibleAtHome + atHome - 1) / atHome // rounded up
			count = max(homeShare, count-others)
		}
		if count < 1 {
			break
		}
		out = append(out, selector.Subset(classes[c], (*Peer).id, f.hosts, f.name, count)...)
	}
	for _, p := range out {
		if p.home {
			chosenAtHome++
		}
	}
	if eligibleAtHome > 0 {
		atHome = (chosenAtHome*atHome + eligibleAtHome - 1) / eligibleAtHome // rounded up
	}
	return sorted(out), atHome
}

// zoned reports whether zones matter. Nearest ignores them.
func (f *follower) zoned() bool { return f.home != "" && f.cfg.Policy != selector.Nearest }

// class returns the preference class of p, which mirrors the selector's preferences: lower is
// better. least is the shortest round-trip time of all peers.
func (f *follower) class(p *Peer, least time.Duration) int {
	const last = math.MaxInt32
	switch {
	case p.hasWarning(), f.selectorCfg.SelfRule != selector.SelfIncluded && p.id() == f.selectorCfg.Self:
		return last
	case f.cfg.Policy == selector.Nearest && p.Self, f.cfg.Policy != selector.Nearest && p.home:
		return 0
	case f.cfg.Policy != selector.Nearest:
		return 1
	case p.RTT == 0:
		return last - 1
	}
	// Nearest treats round-trip times within one step as equal.
	step := max(least/4, 250*time.Microsecond)
	return 1 + min(int((p.RTT-least)/step), last-3)
}

// minRTT returns the shortest known round-trip time to one of peers.
func minRTT(peers []*Peer) time.Duration {
	least := time.Duration(math.MaxInt64)
	for _, p := range peers {
		if p.RTT > 0 {
			least = min(least, p.RTT)
		}
	}
	return least
}
