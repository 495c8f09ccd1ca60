package selector_test

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/peerhq/peer/selector"
)

// states returns the tier, share and reason of each peer.
func states(s *selector.Selector[backend]) map[backend]string {
	out := map[backend]string{}
	for _, st := range s.Explain(selector.Want{}) {
		out[st.Peer] = fmt.Sprintf("%v %.3f %s", st.Tier, st.Share, st.Why)
	}
	return out
}

// After a Change, a selector and its views match a new selector that got the same peers from Set.
func TestIncrementalChangeGivesSameResultAsReplacingAllPeers(t *testing.T) {
	equal := repeat(9, 2)
	for name, c := range map[string]struct {
		weights []int
		now     []backend
		gone    []string
	}{
		"one joins":         {equal, []backend{{name: "x", weight: 2}}, nil},
		"one leaves":        {equal, nil, []string{"b3"}},
		"one replaces two":  {equal, []backend{{name: "x", weight: 2}}, []string{"b3", "b5"}},
		"a new value":       {equal, []backend{{name: "b3", weight: 2, version: 1}}, nil},
		"a lower weight":    {equal, []backend{{name: "b3", weight: 1}}, nil},
		"a heavy one joins": {equal, []backend{{name: "x", weight: 4}}, nil},
		"a standby joins":   {equal, []backend{{name: "x", weight: 2, standby: true}}, nil},
		"beside a standby":  {[]int{2, 2, 0}, []backend{{name: "x", weight: 2}}, nil},
		"among unequal, 1":  {[]int{1, 2}, []backend{{name: "x", weight: 1}}, nil},
		"among unequal, 2":  {[]int{1, 2}, []backend{{name: "x", weight: 2}}, nil},
	} {
		for _, policy := range []selector.Policy{selector.RoundRobin, selector.Weighted, selector.ByKey} {
			start := func(peers []backend) (s, view *selector.Selector[backend]) {
				s = selector.New(selector.Config[backend]{
					ID: byName, Seed: "me", Policy: policy, Weight: weightOf,
					Standby: func(b backend) bool { return b.standby },
				})
				s.Set(peers)
				view = s.Where("odd", func(b backend) bool { return !even(b.name) || b.name == "x" })
				view.Len() // builds its rotation
				return s, view
			}
			s, view := start(backends(c.weights...))
			s.Change(c.now, c.gone)
			stay := slices.DeleteFunc(backends(c.weights...), func(b backend) bool { return slices.Contains(c.gone, b.name) })
			fresh, freshView := start(append(stay, c.now...))

			for s, fresh := range map[*selector.Selector[backend]]*selector.Selector[backend]{s: fresh, view: freshView} {
				if got, want := states(s), states(fresh); !maps.Equal(got, want) {
					t.Errorf("%s, %v: peer states after Change:\ngot  %v\nwant %v", name, policy, got, want)
				}
				if policy != selector.ByKey {
					continue
				}
				for _, key := range names("key", 200) {
					got, _ := s.NextFor(key)
					if want, _ := fresh.NextFor(key); got != want {
						t.Fatalf("%s: NextFor(%s) = %v, want %v as on a new selector", name, key, got, want)
					}
				}
			}
		}
	}
}

// withSetAndChange runs test twice in a synctest bubble: once updating the peers with Set, and once
// with the equivalent Change.
func withSetAndChange(t *testing.T, test func(t *testing.T, set func(*selector.Selector[string], ...string))) {
	for name, set := range map[string]func(*selector.Selector[string], ...string){
		"Set": func(s *selector.Selector[string], peers ...string) { s.Set(peers) },
		"Change": func(s *selector.Selector[string], peers ...string) {
			var old []string
			for _, st := range s.Explain(selector.Want{}) {
				old = append(old, st.ID)
			}
			s.Change(minus(peers, old), minus(old, peers))
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, set) }) })
	}
}

// A new peer is equally likely to land at any position in the rotation.
func TestNewPeerGetsRandomPositionInRotation(t *testing.T) {
	withSetAndChange(t, func(t *testing.T, set func(*selector.Selector[string], ...string)) {
		s := ofStrings("me")
		var places [4]int
		for range 400 {
			set(s, "a", "b", "c")
			set(s, "a", "b", "c", "new")
			places[slices.Index(slices.Collect(s.All()), "new")]++
		}
		if slices.Min(places[:]) < 75 || slices.Max(places[:]) > 125 {
			t.Errorf("times that the new peer landed in each of the 4 rotation positions = %v, want about 100 each", places)
		}
	})
}

// A new peer starts with a tenth of its weight. Picks allocate neither during a slow start
// nor after it.
func TestSlowStartRampsFromATenthToFullWeight(t *testing.T) {
	withSetAndChange(t, func(t *testing.T, set func(*selector.Selector[string], ...string)) {
		s := selector.New(selector.Config[string]{ID: itself, Seed: "me", SlowStart: time.Minute})
		set(s, "old")
		set(s, "old", "new")
		for _, want := range [][2]int{{70, 130}, {550, 550}} {
			if got := strings.Count(sequence(t, 1100, s.Next), "new"); got < want[0] || got > want[1] {
				t.Errorf("the new peer got %d of 1100 picks, want %d to %d", got, want[0], want[1])
			}
			if got := testing.AllocsPerRun(10, func() { _, _ = s.Next() }); got != 0 {
				t.Errorf("Next allocates %v times, want 0", got)
			}
			time.Sleep(time.Minute)
		}
	})
}

// A cooling peer that leaves no longer counts against MaxCooling.
func TestRemovedPeerDoesNotCountTowardLimitOnPeersInCooldown(t *testing.T) {
	withSetAndChange(t, func(t *testing.T, set func(*selector.Selector[string], ...string)) {
		s := ofStrings("me")
		set(s, "a", "b")
		s.Report("a", errRefused, 0)
		set(s, "b", "c")
		s.Report("b", errRefused, 0)
		expect(t, "b fails after a has left", pickedPeers(t, s, 4, itself), "c")
	})
}

// In a large peer set, an updated value is visible immediately. The values of removed peers are freed.
func TestChangeToLargePeerSetUpdatesValuesAndFreesRemovedPeers(t *testing.T) {
	var peers []*backend
	for _, name := range names("p", 1500) {
		peers = append(peers, &backend{name: name})
	}
	s := selector.New(selector.Config[*backend]{ID: func(b *backend) string { return b.name }})
	s.Set(peers)
	removed := weak.Make(peers[0])
	clear(peers)
	newer := &backend{name: "p1000", version: 1}
	s.Change([]*backend{newer}, names("p", 400))
	if !slices.Contains(slices.Collect(s.All()), newer) {
		t.Error("All() does not yield the updated value of peer \"p1000\" after Change")
	}
	runtime.GC()
	if kept := removed.Value() != nil; s.Len() != 1100 || kept {
		t.Errorf("after Change: Len() = %d, want 1100; removed peer still in memory = %v, want false", s.Len(), kept)
	}
}
