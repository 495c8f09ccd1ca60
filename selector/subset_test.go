package selector_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/peerhq/peer/selector"

	slowtest "github.com/peerhq/peer/internal/testkit/slow"
)

// subsets returns how many clients each peer has, and the set of client-peer pairs.
func subsets(peers, clients []string, k int) (load map[string]int, pairs map[string]bool) {
	load = map[string]int{}
	pairs = map[string]bool{}
	for _, c := range clients {
		for _, p := range selector.Subset(peers, itself, clients, c, k) {
			load[p]++
			pairs[c+" "+p] = true
		}
	}
	return load, pairs
}

// moved returns the fraction of the pairs in before that are missing from after. Pairs that involve
// the peer or client named gone do not count as moved.
func moved(before, after map[string]bool, gone string) float64 {
	n := 0
	for p := range before {
		if !after[p] && !slices.Contains(fields(p), gone) {
			n++
		}
	}
	return float64(n) / float64(len(before))
}

func fields(pair string) []string {
	var a, b string
	fmt.Sscan(pair, &a, &b)
	return []string{a, b}
}

func TestSubsetBalancesClientsAndMovesFewWhenAHostLeaves(t *testing.T) {
	slowtest.Simulation(t)
	for _, c := range []struct {
		clients, peers, k int
		most              float64 // limit on a peer's clients, relative to the mean
		moved             float64 // limit on the share of pairs that move when a peer or client leaves
	}{
		{100, 100, 20, 1.15, 0.05},
		{200, 20, 5, 1.15, 0.05},
		{10, 100, 20, 1.5, 0.12}, // only two clients per peer, and each client has 10% of the pairs
	} {
		peers := names("p", c.peers)
		clients := names("c", c.clients)
		load, pairs := subsets(peers, clients, c.k)
		mean := float64(c.clients*c.k) / float64(c.peers)
		top := 0
		for _, n := range load {
			top = max(top, n)
		}
		if len(pairs) != c.clients*c.k {
			t.Errorf("case %+v: got %d client-peer pairs in total, want %d for each client", c, len(pairs), c.k)
		}
		if got := float64(top) / mean; got > c.most {
			t.Errorf("case %+v: the busiest peer has %.2f times the mean number of clients, want at most %v", c, got, c.most)
		}
		_, without := subsets(peers[1:], clients, c.k)
		if got := moved(pairs, without, peers[0]); got > c.moved {
			t.Errorf("case %+v: %.3f of the pairs moved when a peer left, want at most %v", c, got, c.moved)
		}
		_, without = subsets(peers, clients[1:], c.k)
		if got := moved(pairs, without, clients[0]); got > c.moved {
			t.Errorf("case %+v: %.3f of the pairs moved when a client left, want at most %v", c, got, c.moved)
		}
	}
}

// Subset returns all peers if k is out of range. The selection does not depend on the input order,
// or on whether the client list includes the caller.
func TestSubsetIgnoresInputOrderAndReturnsAllPeersForInvalidSize(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	peers := names("p", 10)
	clients := names("c", 7)
	for _, k := range []int{-1, 0, 10, 11} {
		if got := selector.Subset(peers, itself, clients, "c0", k); !slices.Equal(got, peers) {
			t.Errorf("Subset(k = %d) = %q, want all peers", k, got)
		}
	}
	if got := selector.Subset(nil, itself, clients, "c0", 3); len(got) != 0 {
		t.Errorf("Subset(no peers) = %q, want none", got)
	}
	twice := []string{"a", "a", "b", "b"}
	expect(t, "fewer than k IDs", selector.Subset(twice, itself, clients, "c0", 3), twice...)
	want := selector.Subset(peers, itself, clients, "c0", 3)
	if !slices.IsSorted(want) || len(want) != 3 {
		t.Errorf("Subset() = %q, want three peers in input order", want)
	}
	for range 5 {
		random.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
		random.Shuffle(len(clients), func(i, j int) { clients[i], clients[j] = clients[j], clients[i] })
		others := slices.DeleteFunc(slices.Clone(clients), func(c string) bool { return c == "c0" })
		got := selector.Subset(peers, itself, others, "c0", 3)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("Subset(shuffled input) = %q, want %q", got, want)
		}
	}
}

func TestSubsetReturnsKPeersInSmallSets(t *testing.T) {
	for _, c := range []struct{ clients, peers, k int }{
		{1, 5, 2}, {9, 4, 1}, {2, 3, 2}, {3, 4, 3}, {5, 10, 3}, {7, 8, 5}, {7, 7, 3}, {8, 8, 3}, {9, 9, 4}, {30, 10, 3}, {1, 100, 99},
	} {
		// In the second pass, the clients have the same names as the peers.
		for _, clients := range [][]string{names("c", c.clients), names("p", c.clients)} {
			peers := names("p", c.peers)
			for _, me := range clients {
				if got := len(selector.Subset(peers, itself, clients, me, c.k)); got != c.k {
					t.Errorf("case %+v: the subset of %s has %d peers, want %d", c, me, got, c.k)
				}
			}
		}
	}
}

// The busiest peer gets a tenth more clients than the mean, rounded up.
func TestSubsetBoundsClientsPerPeer(t *testing.T) {
	for _, c := range []struct{ clients, peers, k, most int }{{30, 10, 3, 10}, {20, 20, 1, 2}, {60, 6, 2, 22}} {
		load, _ := subsets(names("p", c.peers), names("c", c.clients), c.k)
		if got := slices.Max(slices.Collect(maps.Values(load))); got != c.most {
			t.Errorf("case %+v: the busiest peer has %d clients, want %d", c, got, c.most)
		}
	}
}

func BenchmarkSubset(b *testing.B) {
	for _, n := range []int{100, 1000} {
		peers := names("p", n)
		clients := names("c", n)
		b.Run(fmt.Sprintf("peers=%d/clients=%d/k=20", n, n), func(b *testing.B) {
			for b.Loop() {
				selector.Subset(peers, itself, clients, "c7", 20)
			}
		})
	}
}
