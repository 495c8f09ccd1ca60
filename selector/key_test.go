package selector_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/peerhq/peer/selector"
)

func byKey(seed string, peers []string) *selector.Selector[string] {
	s := selector.New(selector.Config[string]{ID: itself, Seed: seed, Policy: selector.ByKey})
	s.Set(peers)
	return s
}

func owners(t testing.TB, s *selector.Selector[string], keys []string) map[string]string {
	t.Helper()
	out := make(map[string]string, len(keys))
	for _, k := range keys {
		p, err := s.NextFor(k)
		if err != nil {
			t.Fatal(err)
		}
		out[k] = p
	}
	return out
}

// Clients with the same peers map each key to the same peer, regardless of seed and history.
func TestAllClientsMapKeysToTheSamePeers(t *testing.T) {
	keys := names("key", 2000)
	peers := names("p", 60)
	want := owners(t, byKey("a", peers), keys)

	rnd := rand.New(rand.NewPCG(7, 8))
	late := byKey("b", nil)
	for range 50 {
		rnd.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
		late.Set(append(names("q", rnd.IntN(9)), peers[:rnd.IntN(60)]...))
		_, _ = late.Next()
	}
	late.Set(peers)
	for k, p := range owners(t, late, keys) {
		if p != want[k] {
			t.Fatalf("%s maps to %s on one client and to %s on another, want the same peer", k, p, want[k])
		}
	}
}

// A selector that was updated with Change maps keys like a new selector with the same peers.
func TestKeyMappingIsSameAfterIncrementalAndFullUpdate(t *testing.T) {
	keys := names("key", 2000)
	for _, n := range []int{20, 2000} {
		peers := names("p", n)
		s := byKey("a", peers)
		for i := range 10 {
			joins := fmt.Sprint("q", i)
			s.Change([]string{joins, peers[n-1]}, peers[i:i+1])
			peers[i] = joins
		}
		want := owners(t, byKey("b", peers), keys)
		for k, p := range owners(t, s, keys) {
			if p != want[k] {
				t.Fatalf("members=%d: %s belongs to %s after changes, want %s", n, k, p, want[k])
			}
		}
		order := 0
		for range s.Order(selector.Want{Key: "key"}) {
			order++
		}
		if order != n {
			t.Errorf("Order yielded %d peers, want %d", order, n)
		}
	}
}

// When a peer leaves, only its own keys move. They move back when it returns.
func TestOnlyKeysOfRemovedPeerMove(t *testing.T) {
	keys := names("key", 5000)
	for _, n := range []int{2, 3, 10, 100} {
		peers := names("p", n)
		s := byKey("me", peers)
		before := owners(t, s, keys)
		s.Set(peers[1:])
		without := owners(t, s, keys)
		moved := 0
		for _, k := range keys {
			if before[k] != without[k] {
				moved++
				if before[k] != peers[0] {
					t.Fatalf("members=%d: %s moved away from %s, which was not removed", n, k, before[k])
				}
			}
			if without[k] == peers[0] {
				t.Fatalf("members=%d: %s still maps to the removed peer", n, k)
			}
		}
		if share := float64(moved) * float64(n) / float64(len(keys)); share < 0.3 || share > 1.7 {
			t.Errorf("members=%d: %d keys moved, %.2f of the fair share, want 0.3 to 1.7", n, moved, share)
		}
		s.Set(peers)
		for k, p := range owners(t, s, keys) {
			if p != before[k] {
				t.Fatalf("members=%d: %s maps to %s after %s returned, want its original peer %s", n, k, p, peers[0], before[k])
			}
		}
	}
}

// With unequal weights, removing any one peer still moves only that peer's keys.
func TestOnlyKeysOfRemovedWeightedPeerMove(t *testing.T) {
	keys := names("key", 5000)
	for _, weights := range [][]int{{1, 2, 1}, {4, 1, 1, 1, 1}, {2, 2, 2, 2, 1, 1, 1, 1, 1, 1}, {100, 100, 50, 50, 1}} {
		var peers []int
		for i := range weights {
			peers = append(peers, i)
		}
		s := selector.New(selector.Config[int]{ID: strconv.Itoa, Weight: func(i int) int { return weights[i] }, Policy: selector.ByKey})
		owner := func(k string) int {
			p, err := s.NextFor(k)
			if err != nil {
				t.Fatal(err)
			}
			return p
		}
		for gone := range weights {
			s.Set(peers)
			before := make([]int, len(keys))
			for i, k := range keys {
				before[i] = owner(k)
			}
			s.Change(nil, []string{strconv.Itoa(gone)})
			for i, k := range keys {
				if now := owner(k); now != before[i] && before[i] != gone {
					t.Fatalf("weights %v without peer %d: %s moved away from peer %d, which was not removed", weights, gone, k, before[i])
				}
			}
		}
	}
}

// Each peer owns its fair share of the keys, within 15%. With 200,000 keys and 100 peers, sampling
// noise accounts for about 2%.
func TestKeysSpreadEvenly(t *testing.T) {
	for _, n := range []int{3, 10, 100} {
		s := byKey("me", names("p", n))
		shares := make(map[string]float64)
		const keys = 200_000
		for _, p := range owners(t, s, names("user:", keys)) {
			shares[p] += float64(n) / keys
		}
		least := 2.0
		most := 0.0
		for _, x := range shares {
			least = min(least, x)
			most = max(most, x)
		}
		t.Logf("%d peers have %.2f to %.2f of their share", n, least, most)
		if len(shares) != n || least < 0.85 || most > 1.15 {
			t.Errorf("%d of %d peers got keys, with %.2f to %.2f times their fair share, want all peers and 0.85 to 1.15", len(shares), n, least, most)
		}
	}
}

func TestKeysSpreadInProportionToWeight(t *testing.T) {
	s := selector.New(selector.Config[backend]{ID: byName, Policy: selector.ByKey, Weight: weightOf})
	s.Set(backends(append(repeat(40, 100), repeat(20, 300)...)...))
	got := map[int]int{}
	for _, k := range names("key", 30_000) {
		p, err := s.NextFor(k)
		if err != nil {
			t.Fatal(err)
		}
		got[p.weight]++
	}
	if x := float64(got[300]) / float64(got[100]); x < 1.3 || x > 1.7 {
		t.Errorf("20 peers of weight 300 got %.2f times as many keys as 40 peers of weight 100, want 1.5", x)
	}
}

// Order lists the successive owners that a key would have if each owner were removed.
func TestOrderListsSuccessiveOwnersOfKey(t *testing.T) {
	peers := names("p", 12)
	s := byKey("me", peers)
	for _, key := range names("key", 50) {
		var order []string
		for p := range s.Order(selector.Want{Key: key}) {
			order = append(order, p)
		}
		if len(order) != len(peers) {
			t.Fatalf("Order() for key %s yielded %d peers, want %d", key, len(order), len(peers))
		}
		left := slices.Clone(peers)
		for _, want := range order {
			s.Set(left)
			if got, _ := s.NextFor(key); got != want {
				t.Fatalf("NextFor(%s) = %s with %d peers left, want %s from the order %q", key, got, len(left), want, order)
			}
			left = slices.DeleteFunc(left, func(p string) bool { return p == want })
		}
		s.Set(peers)
	}
}

// With Overflow, even with hot keys, no peer has more than 5/4 of its share of the requests in flight, rounded up.
func TestByKeyPolicyBoundsLoadWithHotKeys(t *testing.T) {
	for _, n := range []int{1, 2, 3, 10, 100} {
		s := selector.New(selector.Config[string]{ID: itself, Policy: selector.ByKey, Overflow: true})
		s.Set(names("p", n))
		rnd := rand.New(rand.NewPCG(9, uint64(n)))
		zipf := rand.NewZipf(rnd, 1.2, 1, 1<<20)
		var inFlight []selector.Turn[string]
		load := make(map[string]int)
		for i := range 4000 {
			finishOne := len(inFlight) > 30*n
			if !finishOne && len(inFlight) > 0 {
				finishOne = rnd.IntN(3) == 0
			}
			if finishOne {
				k := rnd.IntN(len(inFlight))
				load[inFlight[k].Peer]--
				inFlight[k].Done(nil, 0)
				inFlight[k] = inFlight[len(inFlight)-1]
				inFlight = inFlight[:len(inFlight)-1]
			}
			turn, err := s.Take(selector.Want{Key: fmt.Sprint("key", zipf.Uint64())})
			if err != nil {
				t.Fatal(err)
			}
			inFlight = append(inFlight, turn)
			load[turn.Peer]++
			// All peers have the same weight, so they have the same bound.
			if bound := math.Ceil(1.25 * float64(len(inFlight)) / float64(n)); float64(load[turn.Peer]) > bound {
				t.Fatalf("members=%d pick %d: %s has %d of %d requests in flight, want at most %.0f", n, i, turn.Peer, load[turn.Peer], len(inFlight), bound)
			}
		}
	}
}

// Clients of different releases must map each key to the same peer, so the expected owners must
// never change. The keys are 1 to 62 bytes long.
func TestKeyMappingIsStableAcrossReleases(t *testing.T) {
	const text = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	const want = "74332848626575088404914815549409402472934992263995273642621807"
	s := byKey("me", names("", 10))
	var next, first string
	for i := range text {
		p, _ := s.NextFor(text[:i+1])
		next += p
		first += ordered(s, selector.Want{Key: text[:i+1]})[0]
	}
	if next != want || first != want {
		t.Errorf("peers chosen for the golden keys = %s from NextFor and %s from Order, want %s from both", next, first, want)
	}
}

// In a large peer set, removed peers must not affect the mean weight. The mean stays just above 5.7
// here, so only the removed peers' keys move.
func TestOnlyKeysOfRemovedPeersMoveInLargeSet(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: itself, Policy: selector.ByKey, Weight: func(string) int { return 6 }})
	s.Set(names("p", 1060))
	keys := names("key", 100)
	gone := names("p", 50)
	before := owners(t, s, keys)
	s.Change(nil, gone)
	for key, p := range owners(t, s, keys) {
		if (p != before[key]) != slices.Contains(gone, before[key]) {
			t.Errorf("%s mapped to %s and now maps to %s, want exactly the removed peers' keys to move", key, before[key], p)
		}
	}
	if got := len(ordered(s, selector.Want{Key: "key"})); got != s.Len() {
		t.Errorf("Order yielded %d peers, want %d", got, s.Len())
	}
}

// Retries for a key go through the peers in the same sequence as Order, ending with the last-resort
// peers.
func TestRetriesFollowOrderOfKey(t *testing.T) {
	s := ofLetters(selector.Config[string]{Policy: selector.ByKey}, "a1 b1 c1 x0 y0")
	for _, key := range names("key", 6) {
		order := ordered(s, selector.Want{Key: key})
		expect(t, "the end of the order", slices.Sorted(slices.Values(order[3:])), "x", "y")
		for i, want := range order {
			w := selector.Want{Key: key, Exclude: order[:i]}
			turn, err := s.Take(w)
			if err != nil {
				t.Fatal(err)
			}
			turn.Cancel()
			for first := range s.Order(w) {
				if turn.Peer != want || first != want {
					t.Errorf("request %v: Take() picked peer %s and Order() starts with peer %s, want %s from both", w, turn.Peer, first, want)
				}
				break
			}
		}
	}
}

// If every eligible peer is at its load bound, the first in the key's order is selected, rather
// than a last resort. Cancelled turns and removed peers do not affect the bound.
func TestByKeyPicksFirstPeerWhenAllAreAtLoadLimit(t *testing.T) {
	for _, key := range names("key", 6) {
		s := ofLetters(selector.Config[string]{Policy: selector.ByKey, Overflow: true}, "a1 b1 c1 d1 x0")
		s.Change(nil, []string{"d"})
		order := ordered(s, selector.Want{Key: key})
		w := selector.Want{Key: key, Exclude: order[:1]}
		for range 20 {
			turn, _ := s.Take(w)
			turn.Cancel()
		}
		turns := sequence(t, 24, taking(s, w))
		a := strings.Count(turns, order[1])
		b := strings.Count(turns, order[2])
		if a != 14 || b != 10 {
			t.Errorf("Take(%v) with the order %q picked %s, want the second peer 14 times and the third 10 times", w, order, turns)
		}
	}
}

// ByKey falls back to round robin when there is no key, and RoundRobin ignores keys.
func TestMissingOrUnusedKeyGivesRoundRobin(t *testing.T) {
	for policy, key := range map[selector.Policy]string{selector.ByKey: "", selector.RoundRobin: "key"} {
		s := ofLetters(selector.Config[string]{Policy: policy}, "a1 b2 c3")
		want := sequence(t, 3, s.Next)
		expect(t, "one round", slices.Sorted(strings.FieldsSeq(want)), "a", "b", "c")
		for name, next := range map[string]func() (string, error){
			"NextFor": func() (string, error) { return s.NextFor(key) },
			"Take":    taking(s, selector.Want{Key: key}),
			"Order":   func() (string, error) { return ordered(s, selector.Want{Key: key})[0], nil },
		} {
			if got := sequence(t, 3, next); got != want {
				t.Errorf("policy %v: %s with key %q picked %s, want the same sequence as Next(), %s", policy, name, key, got, want)
			}
		}
	}
}

func TestKeyStaysWithABusyPeerByDefault(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: itself, Policy: selector.ByKey})
	s.Set(names("p", 6))
	for _, exclude := range [][]string{nil, {owners(t, s, []string{"anna"})["anna"]}} {
		want := selector.Want{Key: "anna", Exclude: exclude}
		idle, _ := byKey("other", names("p", 6)).Take(want)
		for inFlight := range 100 {
			if got, err := s.Take(want); err != nil || got.Peer != idle.Peer {
				t.Fatalf("Take without %v, with %d in flight = %s, %v; want %s", exclude, inFlight, got.Peer, err, idle.Peer)
			}
		}
	}
}

// The owner of a key fails some requests of one client. The key moves only after three failures in a
// row, whether ByKey is the selector's own policy or a derived one. Other peers' keys never move.
func TestKeyMovesOnlyAfterThreeFailuresInARow(t *testing.T) {
	for _, tc := range []struct {
		name, script string
		moves        bool
	}{
		{"one failure", "b-", false},
		{"two failures", "b- 1s b-", false},
		{"two failures at once", "2*b-", false},
		{"three failures at once", "b- b- b-", true},
		{"a success ends a streak within a cool-down", "2*b- b+ 11s 2*b-", false},
		{"a success ends the streak", "b- 1s b- b+ 11s b-", false},
		{"three failures", "b- 1s b- 2s b-", true},
		{"three failures after a success", "b+ 1s 3*b-", true},
		{"the cool-down has ended", "b- 1s b- 2s b- 4s", false},
		{"a success ends the cool-down", "b- 1s b- 2s b- b+", false},
	} {
		for _, policy := range []selector.Policy{selector.ByKey, selector.RoundRobin} {
			t.Run(tc.name+"/"+policy.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := selector.New(selector.Config[string]{ID: itself, Policy: policy})
					s.Set([]string{"a", "b", "c", "d"})
					byKey := s.With(selector.ByKey)
					owners := map[string]string{}
					for _, key := range names("key", 100) {
						owners[key], _ = byKey.NextFor(key)
					}
					for step := range strings.FieldsSeq("1h " + tc.script) {
						play(t, s, step)
						byKey.Len() // builds its rotation, which the next step must then invalidate
					}
					for key, owner := range owners {
						got, err := byKey.NextFor(key)
						wantMoved := tc.moves && owner == "b"
						if moved := got != owner; err != nil || moved != wantMoved {
							t.Fatalf("NextFor(%q) = %q, %v after %q, and was %q; want moved = %t", key, got, err, tc.script, owner, wantMoved)
						}
					}
				})
			})
		}
	}
}

// One failure moves no key, but round robin over the same peers avoids the peer as before.
func TestCooldownThatMovesNoKeyStillAppliesToOtherPolicies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := selector.New(selector.Config[string]{ID: itself, Policy: selector.ByKey})
		s.Set([]string{"a", "b", "c"})
		s.Report("b", errRefused, 0)
		expect(t, "round robin after a failure", pickedPeers(t, s.With(selector.RoundRobin), 10, itself), "a", "c")
	})
}
