package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// Some members miss the gossip about a newcomer during a UDP outage that is too short to trigger
// the TCP fallback. They must catch up long before memberlist's periodic push/pull.
func TestMembersThatMissedGossipCatchUp(t *testing.T) {
	slow.Simulation(t)
	const n, deaf = 40, 16
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(n)
		time.Sleep(2 * time.Minute) // let the startup gossip finish
		for _, p := range ps[:deaf] {
			for _, o := range ps {
				if o != p {
					w.net.SetLink(o.host, p.host, memnet.Link{Latency: time.Millisecond, BlockUDP: true})
				}
			}
		}
		late := w.start("late", n, seeds(n-1))
		for _, p := range ps[:deaf] {
			w.net.SetLink(late.host, p.host, memnet.Link{Latency: time.Millisecond, BlockUDP: true})
		}
		time.Sleep(time.Second)
		knows := func(p *peer) bool { return stateOf(p, "late") == "alive" }
		if !all(ps[deaf:], knows) {
			t.Error("a member with working UDP does not know the new member after a second")
		}
		passed := slices.DeleteFunc(slices.Clone(ps[:deaf]), knows)
		if len(passed) == 0 {
			t.Fatal("setup: every member with blocked UDP already knows the new member")
		}
		w.net.Heal()
		took := w.within(20*time.Second, "the members that missed the gossip know the new member", func() bool { return all(passed, knows) })
		t.Logf("%d whom gossip had passed by knew the newcomer after %v", len(passed), took)
	})
}
