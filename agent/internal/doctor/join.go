package doctor

import (
	"errors"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/gossipfault"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// AloneAdvice is for an agent that has not joined, and may have no member to join.
const AloneAdvice = "if no other host is running, set alone_after (--alone-after 15s) and restart this agent"

// checkSeeds reports the seeds that this agent cannot join. Addresses that refuse the gossip key
// get only a note, unless there are enough of them for a warning, which is a finding already.
func (d *diagnosis) checkSeeds(s api.Status, stats cluster.Stats, members []api.Member) {
	warned := slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return w.Code == warning.SeedsRefuseKey || w.Code == warning.GossipMismatch })
	if len(stats.SeedsRefusingKey) > 0 && !warned {
		var addrs []string
		for _, addr := range stats.SeedsRefusingKey {
			addrs = append(addrs, addr.String())
		}
		d.addNote("seeds", "the gossip key is refused at %s: look there for an outdated key or another cluster", describe.ShortList(addrs))
	}
	for _, seed := range stats.Seeds {
		// If the seed is a known member, checkMembers reports its failure.
		known := slices.ContainsFunc(members, func(m api.Member) bool { return m.Addr == seed.Addr })
		// A key or label mismatch is already reported as this agent's own warning.
		mismatchReported := findMismatchWarning(s.Warnings) != nil && gossipfault.IsGossipMismatch(seed.Err)
		if seed.Err != nil && !known && !mismatchReported && !refusesKey(seed.Err) {
			d.addFinding(s.Node.Name, warning.Seed, "it cannot join through the seed "+seed.Addr+": "+gossipfault.FormatJoinError(seed.Addr, seed.Err),
				"fix that error, or remove the seed from the join setting")
		}
	}
}

// refusesKey reports whether a join failed because of the gossip key.
func refusesKey(err error) bool {
	var mismatch interface{ KeyDiffers() bool }
	return errors.As(err, &mismatch) && mismatch.KeyDiffers()
}
