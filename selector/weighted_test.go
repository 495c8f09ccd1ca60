package selector_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/peerhq/peer/selector"

	slowtest "github.com/peerhq/peer/internal/testkit/slow"
)

// backend is a peer with every attribute that a selector can use.
type backend struct {
	name    string
	weight  int
	zone    string
	standby bool
	version int
}

func byName(b backend) string { return b.name }
func weightOf(b backend) int  { return b.weight }

// backends returns one backend per weight, named b0, b1 and so on.
func backends(weights ...int) []backend {
	out := make([]backend, len(weights))
	for i, w := range weights {
		out[i] = backend{name: fmt.Sprint("b", i), weight: w}
	}
	return out
}

func repeat(n, weight int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = weight
	}
	return out
}

func weighted(seed string, peers []backend) *selector.Selector[backend] {
	s := selector.New(selector.Config[backend]{ID: byName, Seed: seed, Policy: selector.Weighted, Weight: weightOf})
	s.Set(peers)
	return s
}

// tally counts n picks by name.
func tally(t testing.TB, n int, next func() (backend, error)) map[string]int {
	t.Helper()
	turns := make(map[string]int)
	for range n {
		p, err := next()
		if err != nil {
			t.Fatal(err)
		}
		turns[p.name]++
	}
	return turns
}

// In each period, peers are picked in exact proportion to their weights, at roughly even intervals.
func TestWeightedPicksMatchWeightsExactlyAndAreEvenlySpaced(t *testing.T) {
	for _, weights := range [][]int{
		{1},
		{7},
		{1, 1, 1},
		{5, 1, 1},
		{1, 2, 3, 4},
		{100, 200, 300},
		{10, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1},
		append(repeat(50, 1), repeat(50, 3)...),
	} {
		sum := 0
		common := 0
		for _, w := range weights {
			sum += w
			for b := w; b != 0; { // Euclid's algorithm
				remainder := common % b
				common = b
				b = remainder
			}
		}
		period := sum / common
		s := weighted("me", backends(weights...))
		last := make(map[string]int)
		gap := make(map[string]int)
		turns := make(map[string]int)
		for i := range 10 * period {
			p, err := s.Next()
			if err != nil {
				t.Fatal(err)
			}
			turns[p.name]++
			if at, ok := last[p.name]; ok {
				gap[p.name] = max(gap[p.name], i-at)
			}
			last[p.name] = i
		}
		for _, b := range backends(weights...) {
			if want := 10 * b.weight / common; turns[b.name] != want {
				t.Errorf("weights %v: peer %s of weight %d got %d picks in ten periods, want %d", weights, b.name, b.weight, turns[b.name], want)
			}
			even := float64(sum) / float64(b.weight)
			if float64(gap[b.name]) > 1.5*even+2 {
				t.Errorf("weights %v: peer %s of weight %d waited %d picks, want close to the even spacing of %.1f", weights, b.name, b.weight, gap[b.name], even)
			}
		}
	}
}

func TestWeightedHandlesExtremeWeights(t *testing.T) {
	for _, c := range []struct {
		weights []int
		want    []float64 // share of the turns
	}{
		{[]int{1_000_000_000, 1_000_000_000}, []float64{0.5, 0.5}},
		{[]int{1_000_000_000, 500_000_000, 500_000_001}, []float64{0.5, 0.25, 0.25}},
		{[]int{1_000_000_000, 1}, []float64{1, 0}}, // the light peer still gets picks, as checked below
		{[]int{math.MaxInt, math.MaxInt, math.MaxInt}, []float64{1. / 3, 1. / 3, 1. / 3}},
		{[]int{3, 0, -5}, []float64{1, 0, 0}},
		{[]int{997, 1009, 1013}, []float64{0.330, 0.334, 0.336}},
	} {
		s := weighted("me", backends(c.weights...))
		const picks = 50_000
		turns := tally(t, picks, s.Next)
		for i, want := range c.want {
			if got := float64(turns[fmt.Sprint("b", i)]) / picks; math.Abs(got-want) > 0.001 {
				t.Errorf("weights %v: the peer of weight %d got %.4f of the picks, want %.4f", c.weights, c.weights[i], got, want)
			}
		}
		for i, w := range c.weights {
			if n := turns[fmt.Sprint("b", i)]; (w > 0) != (n > 0) {
				t.Errorf("weights %v: the peer of weight %d got %d picks, want picks if and only if its weight is positive", c.weights, w, n)
			}
		}
	}
}

// If all weights are below 1, every peer is a standby and they share the picks as last resorts.
func TestPeersSharePicksEquallyWhenNoWeightIsPositive(t *testing.T) {
	s := weighted("me", backends(0, 0, -1))
	for name, n := range tally(t, 300, s.Next) {
		if n != 100 {
			t.Errorf("%s got %d picks of 300, want 100", name, n)
		}
	}
	turn, err := s.Take(selector.Want{})
	if err != nil || turn.Tier != selector.LastResort {
		t.Errorf("Take() = tier %v, %v, want the tier \"last_resort\"", turn.Tier, err)
	}
}

// Stable peers keep their weighted shares while another peer joins and leaves.
func TestWeightedSharesHoldUnderChurn(t *testing.T) {
	slowtest.Simulation(t)
	rnd := rand.New(rand.NewPCG(5, 6))
	base := backends(append(repeat(30, 1), append(repeat(20, 2), repeat(10, 5)...)...)...)
	s := weighted("me", base)
	turns := make(map[string]int)
	here := 0
	for i := range 400_000 {
		if i%37 == 0 {
			here = 1 - here
			peers := append([]backend(nil), base...)
			if here == 1 {
				peers = append(peers, backend{name: "flapper", weight: 1 + i/37%7})
			}
			rnd.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
			s.Set(peers)
		}
		p, err := s.Next()
		if err != nil {
			t.Fatal(err)
		}
		turns[p.name]++
	}
	least := math.Inf(1)
	most := 0.0
	for _, b := range base {
		x := float64(turns[b.name]) / float64(b.weight)
		least = min(least, x)
		most = max(most, x)
	}
	if most/least > 1.01 {
		t.Errorf("ratio of most to fewest picks per unit of weight = %.4f, want at most 1.01", most/least)
	}
	if flapper := float64(turns["flapper"]) / (4. / 2) / least; flapper < 0.8 || flapper > 1.2 {
		t.Errorf("the flapping peer got %.3f of its fair share, want 0.8 to 1.2", flapper)
	}
}

// Frequent weight changes must not starve any peer.
func TestWeightChangesStarveNoPeer(t *testing.T) {
	for _, n := range []int{2, 3, 5, 10} {
		for _, every := range []int{1, 2, 3, 7} {
			peers := backends(repeat(n, 3)...)
			s := weighted("me", peers)
			last := make(map[string]int)
			for i := range 3000 {
				if i%every == 0 {
					peers[0].weight = 2 + i/every%2
					peers[n-1].weight = 3 + i/every%5
					s.Set(peers)
				}
				p, err := s.Next()
				if err != nil {
					t.Fatal(err)
				}
				last[p.name] = i
				for _, b := range peers {
					// The weights add up to at most 3n+4, and each is at least 2.
					wait := i - last[b.name]
					most := (3*n+4)/2 + n
					if wait > most {
						t.Fatalf("members=%d every=%d pick %d: %s of weight %d has waited for %d picks, want at most %d", n, every, i, b.name, b.weight, wait, most)
					}
				}
			}
		}
	}
}

// wait picks until the named peer is selected, and returns the number of picks.
func wait(t testing.TB, s *selector.Selector[backend], name string) int {
	t.Helper()
	for n := 1; n < 1000; n++ {
		if p, _ := s.Next(); p.name == name {
			return n
		}
	}
	t.Fatalf("%s was not selected in 999 picks", name)
	return 0
}

// When a peer's weight changes, the remaining wait for its next pick is scaled to match. The other
// peers, whose weights add up to 60, serve as a clock.
func TestWeightChangeRescalesWaitUntilNextPick(t *testing.T) {
	for _, c := range []struct{ from, to, waited, want int }{
		{3, 1, 0, 60}, {3, 1, 5, 45}, {3, 1, 15, 15}, {3, 6, 10, 5}, {2, 3, 15, 10}, {1, 2, 20, 20},
	} {
		for turns := 1; turns <= c.from; turns++ { // start from each of b0's picks in a period
			peers := backends(append([]int{c.from, 2}, repeat(58, 1)...)...)
			s := weighted("me", peers)
			for range turns {
				wait(t, s, "b0")
			}
			tally(t, c.waited, s.Next)
			peers[0].weight = c.to
			s.Set(peers)
			if got := wait(t, s, "b0"); got < c.want-3 || got > c.want+4 {
				t.Errorf("case %+v: after its pick %d, b0 waited %d more picks, want about %d", c, turns, got, c.want)
			}
		}
	}
}

// When equal weights become unequal, the other peers keep their order.
func TestOrderIsKeptWhenWeightsBecomeUnequal(t *testing.T) {
	for turns := range 6 {
		peers := backends(repeat(6, 1)...)
		s := weighted("me", peers)
		tally(t, turns, s.Next)
		others := func(all []backend) []backend {
			return slices.DeleteFunc(all, func(b backend) bool { return b.name == "b0" })
		}
		var before []backend
		for _, st := range s.Explain(selector.Want{}) {
			before = append(before, st.Peer)
		}
		want := others(before)
		peers[0].weight = 2
		s.Set(peers)
		if got := others(ordered(s, selector.Want{})); !slices.Equal(got, want) {
			t.Errorf("Order() after %d picks and a weight change = %v, want %v", turns, got, want)
		}
	}
}

// A new peer also gets a random position in a weighted rotation.
func TestNewWeightedPeerGetsRandomPositionInRotation(t *testing.T) {
	waits := map[int]int{}
	for _, seed := range names("client", 200) {
		s := weighted(seed, backends(1, 2))
		s.Set(backends(1, 2, 1))
		waits[wait(t, s, "b2")]++
	}
	if min(waits[1], waits[2], waits[3]) < 40 {
		t.Errorf("histogram of picks until the new peer is selected = %v, want at least 40 each for 1, 2 and 3", waits)
	}
}

// Goroutines pick while Set runs. Over a whole number of periods, each peer still gets exactly its
// weighted share.
func TestWeightedStaysExactDuringConcurrentSet(t *testing.T) {
	weights := []int{5, 1, 1, 2, 3, 3, 1, 4} // one period is 20 picks
	s := weighted("me", backends(weights...))
	done := make(chan struct{})
	var sets, wg sync.WaitGroup
	sets.Go(func() {
		peers := backends(weights...)
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
				peers[0], peers[i%8] = peers[i%8], peers[0]
				s.Set(peers)
			}
		}
	})
	var mu sync.Mutex
	total := make(map[string]int)
	for range 4 {
		wg.Go(func() {
			mine := tally(t, 20_000, s.Next)
			mu.Lock()
			defer mu.Unlock()
			for p, n := range mine {
				total[p] += n
			}
		})
	}
	wg.Wait()
	close(done)
	sets.Wait()
	for i, w := range weights {
		if got, want := total[fmt.Sprint("b", i)], w*4*20_000/20; got != want {
			t.Errorf("b%d of weight %d got %d picks, want %d", i, w, got, want)
		}
	}
}

func TestRandomPicksFollowWeights(t *testing.T) {
	for _, p := range []selector.Policy{selector.Random, selector.LeastLoaded, selector.Fastest} {
		s := selector.New(selector.Config[backend]{ID: byName, Policy: p, Weight: weightOf})
		s.Set(backends(1, 1, 2, 4))
		// Every peer is at half of its own capacity.
		s.SetLoads(func(backend) (float64, bool) { return 0.5, true })
		const picks = 80_000
		turns := tally(t, picks, s.Next)
		for i, w := range []float64{1, 1, 2, 4} {
			// Ties go to the first position drawn, so the result still follows the weights. The
			// tolerance of 0.01 is six standard deviations.
			if got := float64(turns[fmt.Sprint("b", i)]) / picks; math.Abs(got-w/8) > 0.01 {
				t.Errorf("policy %v: weight %v got %.3f of the picks, want %.3f", p, w, got, w/8)
			}
		}
	}
}

// Set must not restart the random sequence, or frequent updates would repeat the same picks.
func TestSetDoesNotRestartRandomSequence(t *testing.T) {
	s := selector.New(selector.Config[backend]{ID: byName, Seed: "me", Policy: selector.Random})
	peers := backends(repeat(50, 1)...)
	turns := make(map[string]int)
	for range 5000 {
		s.Set(peers)
		for p, n := range tally(t, 3, s.Next) {
			turns[p] += n
		}
	}
	least := 15_000
	most := 0
	for _, b := range peers {
		least = min(least, turns[b.name])
		most = max(most, turns[b.name])
	}
	// Expect 300 picks per peer, with a standard deviation of 17.
	if least < 200 || most > 400 || most-least < 30 {
		t.Errorf("the peers got %d to %d picks each, want 200 to 400 with a spread of at least 30", least, most)
	}
}

// Comparing random candidates keeps every peer's in-flight count near the mean. A single random
// choice would leave some peers 50% above it.
func TestLeastLoadedBalancesInFlightRequests(t *testing.T) {
	for _, p := range []selector.Policy{selector.LeastLoaded, selector.Fastest} {
		t.Run(p.String()+" even", func(t *testing.T) { leastLoaded(t, p, repeat(100, 1)) })
		t.Run(p.String()+" weights", func(t *testing.T) { leastLoaded(t, p, append(repeat(50, 1), repeat(50, 2)...)) })
	}
}

func leastLoaded(t *testing.T, p selector.Policy, weights []int) {
	s := selector.New(selector.Config[backend]{ID: byName, Policy: p, Weight: weightOf})
	s.Set(backends(weights...))
	sum := 0
	for _, w := range weights {
		sum += w
	}
	var turns []selector.Turn[backend]
	const each = 100
	for range sum * each {
		turn, err := s.Take(selector.Want{})
		if err != nil {
			t.Fatal(err)
		}
		turns = append(turns, turn)
	}
	for _, st := range s.Explain(selector.Want{}) {
		if x := float64(st.Load) / float64(each*st.Peer.weight); x < 0.9 || x > 1.1 {
			t.Errorf("%s has %.2f times its share of the requests in flight, want 0.9 to 1.1", st.ID, x)
		}
	}
	for _, turn := range turns {
		turn.Done(nil, 0)
	}
	for _, st := range s.Explain(selector.Want{}) {
		if st.Load != 0 {
			t.Errorf("%s has %d requests in flight after all are done, want 0", st.ID, st.Load)
		}
	}
}
