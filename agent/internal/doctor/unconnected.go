package doctor

import (
	"maps"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/memberreport"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
)

// brokenPathCodes are the findings of a probe that show a broken path between this agent and a member.
var brokenPathCodes = []string{warning.TCPTo, warning.TCPFrom, warning.Silent, warning.AddressUnreachable}

// checkUnconnected adds one finding for each pair of members in which one warns that it cannot reach
// the other. It omits the pairs that this agent's own probes have reported, so it must run after them.
func (dr *Doctor) checkUnconnected(d *diagnosis, results []cluster.Reach, includeSelf bool) {
	cannotReach := map[string][]string{}
	if includeSelf {
		cannotReach[dr.cfg.Name] = dr.cfg.Cluster.Stats().Unconnected
	}
	for _, r := range results {
		if remote, ok := memberreport.Parse(r); ok {
			cannotReach[r.Member.Name] = remote.Unconnected
		}
	}
	probed := func(self, other string) bool { return self == dr.cfg.Name && d.hasFinding(other, brokenPathCodes...) }
	const fix = "allow TCP and UDP between the two hosts in both directions, or set `advertise` on each to an address that all hosts can reach"
	for _, from := range slices.Sorted(maps.Keys(cannotReach)) {
		for _, to := range cannotReach[from] {
			switch {
			case probed(from, to), probed(to, from):
			case !slices.Contains(cannotReach[to], from):
				d.addFinding(from, warning.NoConnection, "it cannot reach "+to+", which stays in rotation", fix)
			case from < to:
				d.addFinding(from, warning.NoConnection, "it and "+to+" cannot reach each other, but both stay in rotation", fix)
			}
		}
	}
}

// hasFinding reports whether a finding about member has one of codes.
func (d *diagnosis) hasFinding(member string, codes ...string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.Findings, func(f api.Finding) bool {
		return slices.Contains(codes, f.Code) && slices.Contains(f.About, member)
	})
}
