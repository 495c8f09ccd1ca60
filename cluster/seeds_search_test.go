package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// crash kills ps. The peers in this file have no data directory, so they remember no members after
// a restart.

func crash(ps ...*peer) {
	for _, p := range ps {
		p.host.Crash()
		p.Close()
	}
}

// seedless starts a cluster whose members have no seeds, as if it had been formed with `peer join`.
func (w *world) seedless(n int) []*peer {
	w.t.Helper()
	ps := w.group(n)
	for _, p := range ps {
		if err := p.SetSeeds(nil); err != nil {
			w.t.Fatal(err)
		}
	}
	time.Sleep(3 * time.Second)
	return ps
}

// awaitConverged fails the test unless each of ps sees exactly len(ps) members alive within d.
func (w *world) awaitConverged(d time.Duration, ps ...*peer) {
	w.t.Helper()
	took := w.within(d, "the cluster converges", func() bool {
		return all(ps, func(p *peer) bool { return p.View().Count(cluster.Alive) == len(ps) })
	})
	w.t.Logf("one cluster after %v", took)
}

func TestClusterFindsNewMemberAtCrashedSeedAddress(t *testing.T) {
	for _, tt := range []struct {
		members      int
		down, within time.Duration
	}{{4, 2 * time.Second, 3 * time.Second}, {30, 2 * time.Second, 6 * time.Second}, {30, 45 * time.Second, 2 * time.Second}} {
		t.Run(fmt.Sprint(tt.members, " after ", tt.down), func(t *testing.T) {
			if tt.members > 10 {
				slow.Simulation(t)
			}
			inWorld(t, func(t *testing.T, w *world) {
				ps := w.group(tt.members)
				time.Sleep(3 * time.Second)
				crash(ps[0])
				time.Sleep(tt.down)
				ps[0] = w.start("new", 0, seeds(0))
				w.awaitConverged(tt.within, ps...)
			})
		})
	}
}

// A seed leaves the cluster and restarts with no seeds of its own. Members normally do not
// reconnect to a member that left, but they find the seed again because they keep retrying their
// seeds.
func TestClusterReconnectsToSeedThatLeftAndRestarted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4)
		time.Sleep(3 * time.Second)
		if err := ps[0].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		ps[0].Close()
		time.Sleep(time.Second)
		ps[0] = w.start("p00", 0)
		w.awaitConverged(3*time.Second, ps...)
	})
}

func TestLostMembersThatSwappedAddressesAreFound(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.seedless(5)
		crash(ps[0], ps[1])
		time.Sleep(20 * time.Second)
		ps[0] = w.start("p00", 1)
		ps[1] = w.start("p01", 0)
		w.awaitConverged(5*time.Second, ps...)
	})
}

func TestLostMembersRejoinAfterFormingOwnCluster(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.seedless(5)
		crash(ps[0], ps[1])
		time.Sleep(20 * time.Second)
		for _, p := range ps[2:] {
			w.net.Isolate(p.host)
		}
		ps[0] = w.start("p00", 0)
		ps[1] = w.start("p01", 1, seeds(0))
		w.awaitConverged(time.Second, ps[:2]...)
		w.net.Heal()
		w.awaitConverged(5*time.Second, ps...)
	})
}

// The cluster p00 to p04 loses p02, p03 and p04. Another cluster with the same key and label reuses
// p04's address. The two must not merge.
func TestReusedAddressDoesNotMergeClusters(t *testing.T) {
	for _, tt := range []struct {
		why   string
		old   []string // members of the other cluster that start before the crash
		young []string // members that start after the crash
		heir  string   // the member that takes over p04's address
	}{
		{why: "its first host", heir: "q"},
		{why: "other names", old: []string{"q0"}, heir: "q1"},
		{why: "hosts are named after their address", young: []string{"q0"}, heir: "p04"},
		{why: "a name that is alive here", young: []string{"p01"}, heir: "p04"},
		{why: "a lost name that was alive in both", old: []string{"p03"}, heir: "p04"},
	} {
		t.Run(tt.why, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var theirs []*peer
				start := func(names []string) {
					for _, name := range names {
						theirs = append(theirs, w.start(name, 100+len(theirs), seeds(100)))
					}
				}
				start(tt.old)
				time.Sleep(3 * time.Minute)
				ps := w.group(5)
				crash(ps[2:]...)
				time.Sleep(20 * time.Second)
				start(tt.young)
				// Until it joins its own cluster, a new host named p04 looks like the lost p04.
				w.net.Cut([]*memnet.Host{ps[0].host, ps[1].host}, []*memnet.Host{ps[4].host})
				theirs = append(theirs, w.start(tt.heir, 4, seeds(100)))
				w.awaitConverged(time.Second, theirs...)
				w.net.Heal()
				time.Sleep(40 * time.Second)
				w.awaitConverged(0, ps[:2]...)
				w.awaitConverged(0, theirs...)
			})
		})
	}
}
