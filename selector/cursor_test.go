package selector_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	tier "github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/selector"
)

func TestCursorStaysFairWhilePeersChange(t *testing.T) {
	for _, policy := range []selector.Policy{selector.RoundRobin, selector.Weighted} {
		s := selector.New(selector.Config[backend]{ID: byName, Seed: "me", Policy: policy, Weight: weightOf})
		c := s.Cursor()
		if _, err := c.Next(); !errors.Is(err, selector.ErrNoPeers) {
			t.Errorf("policy %v: Next() without peers = %v, want ErrNoPeers", policy, err)
		}
		base := backends(append(repeat(10, 1), repeat(10, 3)...)...)
		s.Set(base)
		// The cursor stays fair while other callers pick and the peer set changes.
		turns := map[string]int{}
		last := map[string]int{}
		for i := range 40_000 {
			if i%7 == 0 {
				s.Set(append(slices.Clone(base), backend{name: fmt.Sprint("x", i%5), weight: 2}))
			}
			if i%3 == 0 {
				_, _ = s.Next()
			}
			p, err := c.Next()
			if err != nil {
				t.Fatal(err)
			}
			turns[p.name]++
			last[p.name] = i
		}
		least := 1e9
		most := 0.0
		for _, b := range base {
			x := float64(turns[b.name])
			if policy == selector.Weighted {
				x /= float64(b.weight)
			}
			least = min(least, x)
			most = max(most, x)
		}
		if most/least > 1.15 {
			t.Errorf("policy %v: ratio of most to fewest picks = %.3f, want about 1", policy, most/least)
		}
		s.Set(base[:1])
		for range 3 {
			if p, err := c.Next(); err != nil || p.name != "b0" {
				t.Errorf("policy %v: Next() = %v, %v, want peer \"b0\"", policy, p, err)
			}
		}
		s.Set(nil)
		if _, err := c.Next(); !errors.Is(err, selector.ErrNoPeers) {
			t.Errorf("policy %v: Next() without peers = %v, want ErrNoPeers", policy, err)
		}
	}
}

// After peers are removed, a cursor continues with the next remaining peer in the rotation.
func TestCursorContinuesAfterPeersAreRemoved(t *testing.T) {
	s := ofStrings("me")
	peers := names("p", 9)
	s.Set(peers)
	c := s.Cursor()
	var order []string
	for range peers {
		p, _ := c.Next()
		order = append(order, p)
	}
	for range peers {
		order = append(order[1:], order[0])
		for i := range 8 { // remove the next i peers
			s.Set(nil) // with the same seed, the order is the same again
			s.Set(peers)
			for p := ""; p != order[0]; p, _ = c.Next() {
			}
			s.Set(minus(peers, order[1:1+i]))
			if p, err := c.Next(); err != nil || p != order[1+i] {
				t.Errorf("after removing the %d peers that follow %s: Next() = %q, %v, want %q", i, order[0], p, err, order[1+i])
			}
		}
	}
}

func TestCursorsStartAtDifferentPeers(t *testing.T) {
	s := ofStrings("me")
	s.Set([]string{"a", "b", "c"})
	first := sequence(t, 100, func() (string, error) { return s.Cursor().Next() })
	for p := range s.All() {
		if !strings.Contains(first, p) { // the odds of a false failure are 1 in 10^17
			t.Errorf("none of 100 cursors begins with %s", p)
		}
	}
}

// A cursor keeps its position in a weighted rotation, and adapts when the weights switch between
// equal and unequal.
func TestCursorFollowsWeights(t *testing.T) {
	s := weighted("me", backends(1, 1, 1))
	c := s.Cursor()
	for _, weights := range [][]int{{5, 2, 1}, {1, 1, 1}, {5, 7, 6}, {1, 2, 1}} {
		peers := backends(weights...)
		turns := map[string]int{}
		for range weights[0] + weights[1] + weights[2] {
			s.Set(peers)
			p, _ := c.Next()
			turns[p.name]++
		}
		if got := []int{turns["b0"], turns["b1"], turns["b2"]}; !slices.Equal(got, weights) {
			t.Errorf("picks per peer in one period = %v, want the weights %v", got, weights)
		}
	}
}

// When equal weights become unequal, a cursor continues with the peer that was next.
func TestCursorKeepsPositionWhenWeightsChange(t *testing.T) {
	s := weighted("me", backends(1, 1, 1))
	cursors := map[*selector.Cursor[backend]]string{}
	for range 30 { // start at different positions
		c := s.Cursor()
		p, _ := c.Next()
		tally(t, 2, c.Next)
		cursors[c] = p.name
	}
	s.Set(backends(1, 2, 3))
	for c, want := range cursors {
		if got, _ := c.Next(); got.name != want {
			t.Errorf("Next() after the weight change = %s, want %s", got.name, want)
		}
	}
}

func TestCursorSelectsPeerAgainAfterCooldown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ofStrings("me")
		s.Set([]string{"a", "b", "c"})
		c := s.Cursor()
		w := s.Where("not c", func(p string) bool { return p != "c" }).Cursor()
		seen := func(c *selector.Cursor[string]) int {
			got := map[string]bool{}
			for range 9 {
				p, err := c.Next()
				if err != nil {
					t.Fatal(err)
				}
				got[p] = true
			}
			return len(got)
		}
		s.Report("a", errRefused, 0)
		a := seen(c)
		b := seen(w)
		if a != 2 || b != 1 {
			t.Errorf("during a cooldown, the first cursor picked %d distinct peers (want 2) and the second %d (want 1)", a, b)
		}
		time.Sleep(2 * time.Second)
		a = seen(c)
		b = seen(w)
		if a != 3 || b != 2 {
			t.Errorf("after the cooldown, the first cursor picked %d distinct peers (want 3) and the second %d (want 2)", a, b)
		}
	})
}

// An idle cursor keeps only the rotation of its last pick in memory, however many updates follow.
func TestIdleCursorDoesNotRetainLaterUpdates(t *testing.T) {
	for _, policy := range []selector.Policy{selector.RoundRobin, selector.Weighted} {
		s := selector.New(selector.Config[string]{ID: func(p string) string { return p }, Policy: policy})
		peers := names("p", 1000)
		s.Set(peers)
		c := s.Cursor()
		if _, err := c.Next(); err != nil {
			t.Fatal(err)
		}
		before := heap()
		for range 500 {
			s.Set(peers)
		}
		if kept := int64(heap()) - int64(before); kept > 2<<20 {
			t.Errorf("policy %v: an idle cursor retains %d KiB after 500 updates of 1,000 peers, want about the size of one update", policy, kept>>10)
		}
		if _, err := c.Next(); err != nil { // keeps the cursor alive until here
			t.Error(err)
		}
	}
}

// heap returns how many bytes are in use.
func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// After all peers are replaced, a cursor's next pick scans the rotation once, not once per removed
// peer.
func TestCursorIsFastAfterAllPeersAreReplaced(t *testing.T) {
	const n = 20_000
	s := ofStrings("me")
	s.Set(names("old", n))
	c := s.Cursor()
	if _, err := c.Next(); err != nil {
		t.Fatal(err)
	}
	s.Set(names("new", n))
	start := time.Now()
	p, err := c.Next()
	if err != nil || !strings.HasPrefix(p, "new") {
		t.Errorf("Next() = %q, %v, want a new peer", p, err)
	}
	if took := time.Since(start); tier.LongEnabled() && took > 200*time.Millisecond { // needs an idle machine
		t.Errorf("Next() took %v after all peers were replaced, want at most 200ms", took)
	}
}
