package selector_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/peerhq/peer/selector"
)

func even(p string) bool { return p[len(p)-1]%2 == 0 }

func TestWhereReturnsCachedSelectorOfMatchingPeers(t *testing.T) {
	s := ofStrings("me")
	s.Set(names("p", 10))
	w := s.Where("even", even)
	expect(t, "even", pickedPeers(t, w, 50, itself), "p0", "p2", "p4", "p6", "p8")
	if again := s.Where("even", even); again != w {
		t.Error("Where() with the same filter name returned a new selector, want the cached one")
	}
	if w.With(selector.RoundRobin) != w {
		t.Error("With(same policy) returned a new selector, want the existing selector")
	}
	both := w.Where("above 4", func(p string) bool { return p > "p4" })
	expect(t, "filter of a filter", pickedPeers(t, both, 50, itself), "p6", "p8")
	expect(t, "with the Random policy", pickedPeers(t, both.With(selector.Random), 200, itself), "p6", "p8")
	expect(t, "no filter in a filter", pickedPeers(t, both.Where("all", nil), 20, itself), "p6", "p8")
	if outer := s.Where("above 4", func(p string) bool { return p > "p4" }); outer == both {
		t.Error("Where() with one filter name on two parent selectors returned the same selector, want different ones")
	}
	for _, glue := range []string{"", "\x00", "\x00where ", " where ", " where 7:"} {
		if s.Where("even"+glue+"above 4", nil) == both {
			t.Errorf("Where() with two filter names joined by %q returned the nested selector, want a separate one", glue)
		}
	}

	// As soon as Set returns, the views include the new peers and omit the removed ones.
	s.Set([]string{"p2", "p12", "p6", "p1"})
	expect(t, "after Set", pickedPeers(t, w, 50, itself), "p12", "p2", "p6")
	expect(t, "after Set, inner", pickedPeers(t, both, 50, itself), "p6")
	w.Set([]string{"p1"})
	if _, err := both.Next(); !errors.Is(err, selector.ErrNoMatch) || err.Error() != "selector: no peer matches: none of 1" {
		t.Errorf("Next() without a matching peer = %v, want ErrNoMatch", err)
	}
	if _, err := s.Next(); err != nil {
		t.Errorf("Next() on the unfiltered selector failed: %v, want peer \"p1\"", err)
	}
	s.Set(nil)
	if _, err := both.Next(); !errors.Is(err, selector.ErrNoPeers) {
		t.Errorf("Next() without peers = %v, want ErrNoPeers", err)
	}
}

// A view has its own position in the rotation, so its peers get equal shares despite picks on the
// parent and changes to the peer set.
func TestFilteredSelectorKeepsItsOwnRotationPosition(t *testing.T) {
	s := ofStrings("me")
	base := names("p", 20)
	s.Set(base)
	w := s.Where("even", even)
	rnd := rand.New(rand.NewPCG(1, 1))
	turns := map[string]int{}
	for i := range 10_000 {
		if i%7 == 0 {
			s.Set(append(slices.Clone(base), fmt.Sprint("q", i%13)))
		}
		for range rnd.IntN(3) {
			_, _ = s.Next()
		}
		p, err := w.Next()
		if err != nil {
			t.Fatal(err)
		}
		turns[p]++
	}
	least := 10_000
	most := 0
	for _, p := range base {
		if even(p) {
			least = min(least, turns[p])
			most = max(most, turns[p])
		}
	}
	if least == 0 || float64(most)/float64(least) > 1.02 {
		t.Errorf("the peers got %d to %d picks each, want equal shares", least, most)
	}
}

// The cache of views evicts the least recently used names. An evicted view still works.
func TestFilteredSelectorCacheEvictsLeastRecentlyUsed(t *testing.T) {
	s := ofStrings("me")
	s.Set(names("p", 10))
	first := s.Where("even", even)
	kept := s.Where("kept", even)
	for i := range 300 {
		s.Where(fmt.Sprint("name", i), even)
		if s.Where("kept", even) != kept {
			t.Fatalf("a frequently used view was evicted after %d other names", i)
		}
	}
	if s.Where("even", even) == first {
		t.Error("an unused view is still cached after 300 other names, want it evicted")
	}
	s.Set([]string{"p4", "p5"})
	expect(t, "evicted view", pickedPeers(t, first, 10, itself), "p4")
}

// New views start at different peers, so short-lived views spread their load too.
func TestViewsStartAtDifferentPeers(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: itself, Seed: "me"})
	s.Set([]string{"a", "b", "c", "d"})
	got := map[string]int{}
	for i := range 400 {
		p, err := s.Where(fmt.Sprint(i), func(string) bool { return true }).Next()
		if err != nil {
			t.Fatal(err)
		}
		got[p]++
	}
	for _, p := range []string{"a", "b", "c", "d"} {
		if got[p] < 70 || got[p] > 130 {
			t.Errorf("first picks of 400 views, counted by peer = %v, want about 100 each", got)
		}
	}
}
