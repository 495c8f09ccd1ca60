package cluster

import (
	"net/netip"
	"testing"

	"github.com/peerhq/peer/cluster/internal/watch"
)

// An overloaded peer reads datagrams late, so it marks no new links as UDP-blocked. Links that are
// already marked stay marked.
func TestOverloadedPeerDoesNotMistakeSilenceForBlockedUDP(t *testing.T) {
	find := func(peer uint64) (destination, bool) {
		return destination{addr: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(peer))}, true
	}
	links := func(blocked int) (out []watch.Link) {
		for i := range 3 {
			out = append(out, watch.Link{Peer: uint64(i + 1), Out: true, UDPBlocked: i < blocked, UDPWorks: i >= blocked})
		}
		return out
	}
	var f tcpFallback
	for i, step := range []struct {
		silent         int
		busy           bool
		blocked, fresh int
		everywhere     bool
	}{
		{3, true, 0, 0, false},
		{1, false, 1, 1, false},
		{3, true, 1, 0, false},
		{3, false, 3, 2, true},
		{0, true, 0, 0, false},
	} {
		blocked, fresh := f.update(links(step.silent), step.busy, find)
		if len(blocked) != step.blocked || len(fresh) != step.fresh || f.blockedEverywhere() != step.everywhere {
			t.Errorf("step %d: %d links are UDP-blocked (%d newly), blockedEverywhere() = %v, want %+v", i, len(blocked), len(fresh), f.blockedEverywhere(), step)
		}
	}
}
