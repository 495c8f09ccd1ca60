package doctor

import (
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// AloneAdvice is for an agent that has not joined, and may have no member to join.
const AloneAdvice = "if no other host is running, set alone_after (--alone-after 15s) and restart this agent"

// FormatJoinError formats err, the error of an attempt to join the cluster through the member at addr, as
// one line that does not repeat addr.
func FormatJoinError(addr string, err error) string {
	if e, ok := err.(interface{ Dialled() string }); ok && e.Dialled() == addr {
		err = errors.Unwrap(err)
	}
	// The error itself rarely shows this mistake: most agents serve HTTP on loopback only.
	if strings.HasSuffix(addr, ":7980") && !IsGossipMismatch(err) {
		return text.OneLine(err) + "; 7980 is the default HTTP port, but joining needs the gossip port, 7946 by default"
	}
	return text.OneLine(err)
}

// FormatJoinErrorBrief is like FormatJoinError, but returns only a few words. It omits the advice
// that the full error text may contain.
func FormatJoinErrorBrief(addr string, err error) string {
	var brief interface{ Brief() string }
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return dns.Err
	} else if errors.As(err, &brief) {
		return brief.Brief()
	}
	return FormatJoinError(addr, err)
}

// IsGossipMismatch reports whether a join failed because the remote cluster has a different gossip key
// or cluster label.
func IsGossipMismatch(err error) bool {
	var misfit interface{ IsMisfit() }
	return errors.As(err, &misfit)
}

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
		mismatchReported := findMismatchWarning(s.Warnings) != nil && IsGossipMismatch(seed.Err)
		if seed.Err != nil && !known && !mismatchReported && !refusesKey(seed.Err) {
			d.addFinding(s.Node.Name, warning.Seed, "it cannot join through the seed "+seed.Addr+": "+FormatJoinError(seed.Addr, seed.Err),
				"fix that error, or remove the seed from the join setting")
		}
	}
}

// refusesKey reports whether a join failed because of the gossip key.
func refusesKey(err error) bool {
	var mismatch interface{ KeyDiffers() bool }
	return errors.As(err, &mismatch) && mismatch.KeyDiffers()
}
