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

// subset applies Config.Subset: it returns the part of peers that programs on this host use.
// homeZoneSize is the number of instances in this host's zone (the home zone), including those
// that are not eligible. The second result is that number scaled down to the subset. The selector
// uses it to tell how much of the zone has failed.
//
// subset assumes that every live host in the zone runs a client of the service. So all hosts
// compute the same assignment without talking to each other. If the request for the list of hosts
// fails, subset uses the previous list.
func (f *follower) subset(ctx context.Context, peers []*Peer, homeZoneSize int) ([]*Peer, int) {
	if len(peers) <= f.cfg.Subset {
		return peers, homeZoneSize
	}
	if list, err := f.client.Members(ctx, api.MembersQuery{States: []api.State{api.StateAlive}}); err == nil {
		f.hosts = f.hosts[:0]
		for _, member := range list.Members {
			if !f.usesZones() || member.Tags[f.cfg.ZoneTag] == f.homeZone {
				f.hosts = append(f.hosts, member.Name)
			}
		}
	}
	classes := map[int][]*Peer{}
	shortestRTT := minRTT(peers)
	eligibleAtHome := 0
	for _, p := range peers {
		class := f.preferenceClass(p, shortestRTT)
		classes[class] = append(classes[class], p)
		if p.inHomeZone {
			eligibleAtHome++
		}
	}
	homeZoneSize = max(homeZoneSize, eligibleAtHome) // it omits the instances whose agent is restarting
	var out []*Peer
	chosenAtHome := 0
	for _, class := range slices.Sorted(maps.Keys(classes)) {
		count := f.cfg.Subset - len(out)
		if others := len(peers) - len(classes[class]); class == 0 && f.usesZones() {
			// If some instances of the home zone are not eligible, leave that fraction of the
			// subset to other zones. The selector does the same without a subset.
			homeShare := (count*eligibleAtHome + homeZoneSize - 1) / homeZoneSize // rounded up
			count = max(homeShare, count-others)
		}
		if count < 1 {
			break
		}
		out = append(out, selector.Subset(classes[class], (*Peer).id, f.hosts, f.memberName, count)...)
	}
	for _, p := range out {
		if p.inHomeZone {
			chosenAtHome++
		}
	}
	if eligibleAtHome > 0 {
		homeZoneSize = (chosenAtHome*homeZoneSize + eligibleAtHome - 1) / eligibleAtHome // rounded up
	}
	return sorted(out), homeZoneSize
}

// usesZones reports whether the home zone is preferred. The policy Nearest ignores them.
func (f *follower) usesZones() bool { return f.homeZone != "" && f.cfg.Policy != selector.Nearest }

// preferenceClass ranks p as the selector would; lower is better. The subset is filled class by
// class. Class 0 is the home zone, or under Nearest this host. The worst class holds the peers that
// are a last resort. shortestRTT is the shortest round-trip time of all peers.
func (f *follower) preferenceClass(p *Peer, shortestRTT time.Duration) int {
	const worst = math.MaxInt32
	switch {
	case p.hasWarning(), f.selectorCfg.SelfRule != selector.SelfIncluded && p.id() == f.selectorCfg.Self:
		return worst
	case f.cfg.Policy == selector.Nearest && p.Self, f.cfg.Policy != selector.Nearest && p.inHomeZone:
		return 0
	case f.cfg.Policy != selector.Nearest:
		return 1
	case p.RTT == 0:
		return worst - 1
	}
	// Nearest treats round-trip times within one step as equal.
	step := max(shortestRTT/4, 250*time.Microsecond)
	return 1 + min(int((p.RTT-shortestRTT)/step), worst-3)
}

// minRTT returns the shortest known round-trip time to one of peers.
func minRTT(peers []*Peer) time.Duration {
	shortestRTT := time.Duration(math.MaxInt64)
	for _, p := range peers {
		if p.RTT > 0 {
			shortestRTT = min(shortestRTT, p.RTT)
		}
	}
	return shortestRTT
}
