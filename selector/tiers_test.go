package selector_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/selector"
)

var errRefused = errors.New("connection refused")

// pickedPeers returns the sorted IDs of the distinct peers selected in n picks.
func pickedPeers[T any](t testing.TB, s *selector.Selector[T], n int, id func(T) string) []string {
	t.Helper()
	var out []string
	for range n {
		p, err := s.Next()
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(out, id(p)) {
			out = append(out, id(p))
		}
	}
	slices.Sort(out)
	return out
}

func expect(t testing.TB, when string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got peers %q, want %q", when, got, want)
	}
}

// When several peers are cooling down, each returns as soon as its own cool-down ends.
func TestEachCooldownEndsIndependently(t *testing.T) {
	peers := []string{"a", "b", "c", "d", "e", "f"}
	for _, long := range []string{"a", "f"} {
		synctest.Test(t, func(t *testing.T) {
			short := map[string]string{"a": "f", "f": "a"}[long]
			s := selector.New(selector.Config[string]{ID: itself, Seed: "me"})
			s.Set(peers)
			s.Report(long, errRefused, 0)
			time.Sleep(1001 * time.Millisecond)
			s.Report(long, errRefused, 0) // this cool-down lasts two seconds
			s.Report(short, errRefused, 0)
			expect(t, "both have failed", pickedPeers(t, s, 60, itself), "b", "c", "d", "e")
			time.Sleep(1001 * time.Millisecond)
			if got := pickedPeers(t, s, 60, itself); len(got) != 5 || !slices.Contains(got, short) {
				t.Errorf("peers picked after the shorter cooldown ended = %q, want 5 including peer %s", got, short)
			}
			time.Sleep(time.Second)
			expect(t, "after two seconds", pickedPeers(t, s, 60, itself), peers...)
		})
	}
}

func TestFailureStartsDoublingCooldown(t *testing.T) {
	for _, policy := range []selector.Policy{selector.RoundRobin, selector.Weighted, selector.LeastLoaded, selector.Random, selector.Nearest} {
		t.Run(policy.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := selector.New(selector.Config[string]{ID: itself, Seed: "me", Policy: policy})
				s.Set([]string{"a", "b", "c", "d"})
				all := func(when string, want ...string) {
					t.Helper()
					expect(t, when, pickedPeers(t, s, 300, itself), want...)
				}
				all("at first", "a", "b", "c", "d")
				s.Report("b", errRefused, 0)
				all("after a failure", "a", "c", "d")
				if got := slices.Collect(s.All()); len(got) != 4 || got[3] != "b" {
					t.Errorf("All() = %q, want 4 peers with peer \"b\" last", got)
				}

				time.Sleep(999 * time.Millisecond)
				all("just before the cooldown ends", "a", "c", "d")
				time.Sleep(2 * time.Millisecond)
				all("after the cooldown", "a", "b", "c", "d")

				// Each consecutive failure doubles the cool-down. Concurrent failures count as one.
				for i, wait := range []time.Duration{2, 4, 8, 16, 32, 32, 32} {
					s.Report("b", errRefused, 0)
					s.Report("b", errRefused, 0)
					time.Sleep(wait*time.Second - time.Millisecond)
					all(fmt.Sprintf("failure %d, before", i+2), "a", "c", "d")
					time.Sleep(2 * time.Millisecond)
					all(fmt.Sprintf("failure %d, after", i+2), "a", "b", "c", "d")
				}

				// A success ends the cool-down and resets the failure count.
				s.Report("b", errRefused, 0)
				s.Report("b", nil, 0)
				all("after a success", "a", "b", "c", "d")
				s.Report("b", errRefused, 0)
				time.Sleep(1001 * time.Millisecond)
				all("a second after a failure that follows a success", "a", "b", "c", "d")
			})
		})
	}
}

// A peer with a recent success cools down only after three consecutive failures.
func TestHealthyPeerCoolsDownOnlyAfterThreeFailuresInARow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ofStrings("me")
		s.Set([]string{"a", "b", "c"})
		s.Report("b", nil, time.Millisecond)
		for i, want := range [][]string{{"a", "b", "c"}, {"a", "b", "c"}, {"a", "c"}} {
			s.Report("b", errRefused, 0)
			expect(t, fmt.Sprint(i+1, " failures in a row"), pickedPeers(t, s, 10, itself), want...)
		}
		s.Report("b", nil, time.Millisecond)
		time.Sleep(10*time.Second + time.Millisecond)
		s.Report("b", errRefused, 0)
		expect(t, "one failure after 10 s without success", pickedPeers(t, s, 10, itself), "a", "c")
	})
}

// More than half of the peers may cool down while one is known to be healthy. If that peer fails
// too, half of the peers return to the rotation.
func TestCooldownCapIsLiftedWhileOnePeerIsHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ofStrings("me")
		all := names("p", 10)
		s.Set(all)
		s.Report("p0", nil, time.Millisecond)
		for _, p := range all[1:] {
			s.Report(p, errRefused, 0)
			time.Sleep(time.Millisecond)
		}
		expect(t, "one peer is healthy", pickedPeers(t, s, 50, itself), "p0")
		for range 3 {
			s.Report("p0", errRefused, 0)
		}
		expect(t, "no peer is healthy", pickedPeers(t, s, 50, itself), "p0", "p1", "p2", "p3", "p4")
	})
}

// A cooling peer does not count as known to be healthy, despite its recent successes.
func TestCoolingPeerDoesNotCountAsHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ofStrings("me")
		s.Set([]string{"a", "b"})
		for range 100 {
			s.Report("a", nil, time.Millisecond)
			s.Report("b", nil, time.Millisecond)
		}
		time.Sleep(200 * time.Millisecond)
		for _, p := range []string{"a", "b"} {
			for range 3 {
				s.Report(p, errRefused, 0)
			}
			expect(t, p+" fails", pickedPeers(t, s, 10, itself), "b")
		}
	})
}

// MaxCooling limits how many peers cool down, because widespread failures suggest a fault in the
// client.
func TestMaxCoolingLimitsPeersInCooldown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			n     int
			share float64
			want  int // peers still selected after all have failed
		}{{1, 0, 1}, {2, 0, 1}, {3, 0, 2}, {10, 0, 5}, {10, 0.1, 9}, {10, 1, 10}, {3, 0.2, 3}, {10, -1, 10}} {
			s := selector.New(selector.Config[string]{ID: itself, MaxCooling: c.share})
			peers := names("p", c.n)
			s.Set(peers)
			for _, p := range peers {
				s.Report(p, errRefused, 0)
			}
			if got := len(pickedPeers(t, s, 20*c.n, itself)); got != c.want {
				t.Errorf("%d of %d peers failed with MaxCooling = %v: %d are still selected, want %d", c.n, c.n, c.share, got, c.want)
			}
		}
	})
}

// MaxCooling applies to the whole peer set, so every peer in a small view may cool down. The view
// then selects from the Cooling tier.
func TestViewFallsBackToCoolingPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := selector.New(selector.Config[string]{ID: itself})
		s.Set([]string{"a1", "a2", "b1", "b2", "b3", "b4"})
		as := s.Where("a", func(p string) bool { return p[0] == 'a' })
		s.Report("a1", errRefused, 0)
		expect(t, "a1 cools", pickedPeers(t, as, 10, itself), "a2")
		time.Sleep(100 * time.Millisecond)
		as.Report("a2", errRefused, 0)
		expect(t, "both cool", pickedPeers(t, as, 10, itself), "a1", "a2")
		turn, err := as.Take(selector.Want{})
		if err != nil || turn.Tier != selector.Cooling {
			t.Errorf("Take() = tier %v, %v, want the tier \"cooling\"", turn.Tier, err)
		}
		turn.Done(nil, time.Millisecond) // ends the cool-down
		expect(t, "one is back", pickedPeers(t, as, 10, itself), turn.Peer)
		expect(t, "all", pickedPeers(t, s, 50, itself), append([]string{turn.Peer}, "b1", "b2", "b3", "b4")...)
	})
}

func TestNegativeCooldownDisablesCooling(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: itself, Cooldown: -1})
	s.Set([]string{"a", "b"})
	s.Report("a", errRefused, 0)
	expect(t, "cooldown disabled", pickedPeers(t, s, 10, itself), "a", "b")
}

// Reports about a removed peer are ignored, even if a peer with the same ID has been added since.
func TestReportsOnRemovedPeersAreIgnored(t *testing.T) {
	s := ofStrings("me")
	s.Set([]string{"a", "b", "c"})
	turn, err := s.Take(selector.Want{})
	if err != nil {
		t.Fatal(err)
	}
	s.Set(nil)
	s.Set([]string{"a", "b", "c"})
	turn.Done(errRefused, 0)
	s.Report("d", errRefused, 0)
	expect(t, "after reports on removed peers", pickedPeers(t, s, 10, itself), "a", "b", "c")
	s.Report("a", errRefused, 0) // only one of the three may cool down
	expect(t, "after a report on a current peer", pickedPeers(t, s, 10, itself), "b", "c")
}

func TestTiersAreSelectedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := selector.New(selector.Config[backend]{
			ID:       byName,
			Seed:     "me",
			Standby:  func(b backend) bool { return b.standby },
			Self:     "b0",
			SelfRule: selector.SelfLast,
		})
		peers := backends(1, 1, 1, 1, 1)
		peers[4].standby = true
		s.Set(peers)
		s.Report(peers[1], errRefused, 0)
		time.Sleep(time.Millisecond)
		s.Report(peers[2], errRefused, 0)

		var tiers []selector.Tier
		var order []string
		for p, tier := range s.Order(selector.Want{}) {
			order = append(order, p.name)
			tiers = append(tiers, tier)
		}
		if !slices.IsSorted(tiers) || !slices.Equal(order[:3], []string{"b3", "b1", "b2"}) {
			t.Errorf("Order() = %q in tiers %v, want b3, then the cooling peers b1 and b2", order, tiers)
		}

		var tried []string
		for i, want := range []selector.Tier{selector.Live, selector.Cooling, selector.Cooling, selector.LastResort, selector.LastResort} {
			turn, err := s.Take(selector.Want{Exclude: tried})
			if err != nil {
				t.Fatal(err)
			}
			if turn.Tier != want || slices.Contains(tried, turn.Peer.name) {
				t.Errorf("Take %d, excluding %q = %s in tier %v, want an untried peer in tier %v", i, tried, turn.Peer.name, turn.Tier, want)
			}
			tried = append(tried, turn.Peer.name)
		}
		_, err := s.Take(selector.Want{Exclude: tried})
		var none *selector.NoMatchError
		if !errors.Is(err, selector.ErrNoMatch) || errors.Is(err, selector.ErrNoPeers) || !errors.As(err, &none) || *none != (selector.NoMatchError{Peers: 5, Matching: 5}) {
			t.Errorf("Take() with all peers excluded = %v, want NoMatchError{Peers: 5, Matching: 5}", err)
		}
	})
}

// Peers x and y are last resorts (weight 0), and b and c are cooling down after a failure.
// Successive calls to Order alternate between x and y in the last two positions, but always list c
// before b, because c's cool-down ends first.
func TestLastResortPeersAreSelectedRoundRobin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ofLetters(selector.Config[string]{}, "a1 b1 c1 x0 y0")
		play(t, s, "c- 1ms b-")
		var got []string
		for range 2 {
			got = append(got, strings.Join(ordered(s, selector.Want{}), ""))
		}
		slices.Sort(got)
		expect(t, "two turns", got, "acbxy", "acbyx")
	})
}

func TestSelfRuleDecidesWhetherLocalPeerIsPicked(t *testing.T) {
	for _, c := range []struct {
		rule   selector.SelfRule
		peers  []string
		want   []string
		length int
	}{
		{selector.SelfIncluded, []string{"me", "a", "b"}, []string{"a", "b", "me"}, 3},
		{selector.SelfLast, []string{"me", "a", "b"}, []string{"a", "b"}, 3},
		{selector.SelfLast, []string{"me"}, []string{"me"}, 1},
		{selector.SelfNever, []string{"me", "a", "b"}, []string{"a", "b"}, 2},
		{selector.SelfNever, []string{"me"}, nil, 0},
	} {
		s := selector.New(selector.Config[string]{ID: itself, Self: "me", SelfRule: c.rule})
		s.Set(c.peers)
		if s.Len() != c.length {
			t.Errorf("SelfRule %d with peers %q: Len() = %d, want %d", c.rule, c.peers, s.Len(), c.length)
		}
		if c.want == nil {
			if _, err := s.Next(); !errors.Is(err, selector.ErrNoMatch) {
				t.Errorf("SelfRule %d with peers %q: Next() error = %v, want ErrNoMatch", c.rule, c.peers, err)
			}
			continue
		}
		expect(t, fmt.Sprint("rule ", c.rule), pickedPeers(t, s, 30, itself), c.want...)
	}
}

func TestSlowStartRaisesShareOfNewPeerGradually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := selector.New(selector.Config[string]{ID: itself, Seed: "me", SlowStart: 10 * time.Second})
		s.Change(names("p", 9), nil)
		expect(t, "initial peers skip slow start", pickedPeers(t, s, 9, itself), names("p", 9)...)
		share := func(next func() (string, error)) float64 {
			n := 0
			for range 9100 {
				if p, _ := next(); p == "new" {
					n++
				}
			}
			return float64(n) / 910
		}
		time.Sleep(time.Minute)
		s.Set(append(names("p", 9), "new"))
		c := s.Cursor()
		last := 0.0
		for sec := range 12 {
			got := share(s.Next)
			cursorShare := share(c.Next)
			weight := min(1, 0.1+0.09*float64(sec))
			want := 10 * weight / (9 + weight)
			if math.Abs(got-want) > 0.03 || got < last-0.01 {
				t.Errorf("%d s after joining, the new peer gets %.3f of a full share, want %.3f", sec, got, want)
			}
			if math.Abs(cursorShare-want) > 0.1 { // the cursor's seed differs on each run
				t.Errorf("%d s after joining, the new peer gets %.3f of a full share from a cursor, want %.3f", sec, cursorShare, want)
			}
			last = got
			time.Sleep(time.Second)
		}
		if got := pickedPeers(t, s, 10, itself); len(got) != 10 {
			t.Errorf("got %d peers in ten picks at the end, want 10", len(got))
		}
	})
}

// A new peer starts at a tenth of its weight, even if new peers make up most of the total weight.
func TestSlowStartAppliesWhenNewPeersDominate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tt := range []struct {
			newcomers, weight int
			want              float64 // the share of the old peer, whose weight is 1
		}{{1, 10, 0.5}, {10, 1, 0.5}, {3, 10, 0.25}} {
			s := selector.New(selector.Config[string]{
				ID: itself, Seed: "me", Policy: selector.Weighted, SlowStart: time.Minute,
				Weight: func(p string) int {
					if p == "old" {
						return 1
					}
					return tt.weight
				},
			})
			s.Set([]string{"old"})
			s.Set(append(names("p", tt.newcomers), "old"))
			got := 0.0
			for range 10000 {
				if p, _ := s.Next(); p == "old" {
					got += 0.0001
				}
			}
			if math.Abs(got-tt.want) > 0.03 {
				t.Errorf("with %d new peers of weight %d, the original peer got %.3f of the picks, want %.3f", tt.newcomers, tt.weight, got, tt.want)
			}
		}
	})
}

// When the home zone has too few peers left, the missing peers' traffic goes to other zones. A view
// assumes that it has lost the same proportion of its peers.
func TestTrafficSpillsToOtherZonesWhenHomeZoneLosesTooManyPeers(t *testing.T) {
	s := selector.New(selector.Config[backend]{ID: byName, Home: "here", Zone: func(b backend) string { return b.zone }})
	set := func(home int) {
		var all []backend
		for i := range 10 {
			all = append(all, backend{name: fmt.Sprint("f", i), zone: "there"})
			if i < home {
				all = append(all, backend{name: fmt.Sprint("h", i), zone: "here", version: i % 2})
			}
		}
		s.SetHome(10)
		s.Set(all)
	}
	share := func(s *selector.Selector[backend]) float64 {
		n := 0
		for range 7000 {
			if p, _ := s.Next(); p.zone == "here" {
				n++
			}
		}
		return float64(n) / 7000
	}
	odd := s.Where("odd", func(b backend) bool { return b.zone != "here" || b.version == 1 })
	for home, want := range map[int]float64{10: 1, 7: 1, 2: 2. / 7, 1: 1. / 7, 0: 0} {
		set(home)
		if got := share(s); math.Abs(got-want) > 0.01 {
			t.Errorf("with %d of 10 home peers left, the home zone gets %.3f of the picks, want %.3f", home, got, want)
		}
	}
	set(10)
	if got := share(odd); got != 1 {
		t.Errorf("with all of the view's home peers present, the home zone gets %.3f of the picks, want all", got)
	}
	set(2)
	if got := share(odd); math.Abs(got-0.25) > 0.01 { // one of five is left, and four are needed
		t.Errorf("with 1 of the view's 5 home peers left, the home zone gets %.3f of the picks, want 0.25", got)
	}
}

func TestHomeZoneIsPreferred(t *testing.T) {
	peers := func(home, away int) []backend {
		var out []backend
		for i := range home {
			out = append(out, backend{name: fmt.Sprint("h", i), zone: "here"})
		}
		for i := range away {
			out = append(out, backend{name: fmt.Sprint("f", i), zone: "there"})
		}
		return out
	}
	for _, c := range []struct {
		home, away, enough int
		fail               int     // number of failing peers in the home zone
		want               float64 // fraction of picks that stay in the home zone
	}{
		{3, 6, 0, 0, 1},
		{10, 10, 0, 3, 1},          // seven of ten are enough
		{10, 10, 0, 5, 5. / 7},     // five are not
		{0, 6, 0, 0, 0},            // no peers in the home zone
		{6, 0, 0, 3, 1},            // no peers in other zones
		{2, 4, 3, 0, 2. / 3},       // two of the three wanted
		{1, 4, 4, 0, 1. / 4},       //
		{4, 4, 3, 0, 1},            //
		{100, 100, 150, 0, 2. / 3}, //
	} {
		synctest.Test(t, func(t *testing.T) {
			s := selector.New(selector.Config[backend]{
				ID: byName, Seed: "me", Home: "here", HomeEnough: c.enough, MaxCooling: 1,
				Zone: func(b backend) string { return b.zone },
			})
			all := peers(c.home, c.away)
			s.Set(all[:1])
			s.Change(all[1:], nil)
			for _, p := range all[:c.fail] {
				s.Report(p, errRefused, 0)
			}
			const picks = 21_000
			home := 0
			turns := map[string]int{}
			for range picks {
				p, err := s.Next()
				if err != nil {
					t.Fatal(err)
				}
				turns[p.name]++
				if p.zone == "here" {
					home++
				}
			}
			if got := float64(home) / picks; math.Abs(got-c.want) > 0.01 {
				t.Errorf("case %+v: the home zone got %.3f of the picks, want %.3f", c, got, c.want)
			}
			if got := s.Len(); got != c.home+c.away {
				t.Errorf("case %+v: Len() = %d, want %d", c, got, c.home+c.away)
			}
		})
	}
}

func TestNearestPolicyPicksPeersWithLowestRTT(t *testing.T) {
	rtt := map[string]time.Duration{
		"a": 300 * time.Microsecond, "b": 400 * time.Microsecond, "c": 500 * time.Microsecond,
		"d": 2 * time.Millisecond, "e": 40 * time.Millisecond, "f": 0,
	}
	s := selector.New(selector.Config[string]{
		ID: itself, Policy: selector.Nearest,
		RTT: func(p string) time.Duration { return rtt[p] },
	})
	s.Set([]string{"f", "e", "d", "c", "b", "a"})
	expect(t, "nearest", pickedPeers(t, s, 30, itself), "a", "b", "c")
	if got := slices.Collect(s.All())[3:]; !slices.Equal(got, []string{"d", "e", "f"}) {
		t.Errorf("All() ends with %q, want the peers \"d\", \"e\", \"f\" in order of RTT", got)
	}
	rtt["e"] = 10 * time.Microsecond
	s.Set([]string{"f", "e", "d"})
	expect(t, "after a change", pickedPeers(t, s, 30, itself), "e")
	s.Set([]string{"a", "b"})
	s.Change([]string{"d"}, nil)
	expect(t, "after adding a distant peer", pickedPeers(t, s, 30, itself), "a", "b")
}

// Nearest prefers the client itself, even though it has no measured round-trip time.
func TestNearestPrefersSelf(t *testing.T) {
	s := selector.New(selector.Config[string]{
		ID: itself, Policy: selector.Nearest, Self: "me",
		RTT: func(p string) time.Duration { return map[string]time.Duration{"a": time.Millisecond}[p] },
	})
	s.Set([]string{"a", "b", "me"})
	expect(t, "nearest", pickedPeers(t, s, 10, itself), "me")
}

// Without an RTT function, Nearest uses the reported latencies.
func TestNearestFallsBackToReportedLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := selector.New(selector.Config[string]{ID: itself, Policy: selector.Nearest})
		s.Set([]string{"a", "b", "c"})
		expect(t, "unknown", pickedPeers(t, s, 30, itself), "a", "b", "c")
		s.Report("a", nil, 5*time.Millisecond)
		s.Report("b", nil, 20*time.Millisecond)
		time.Sleep(1100 * time.Millisecond)
		expect(t, "c is not known yet", pickedPeers(t, s, 30, itself), "a", "c")
		s.Report("c", nil, 30*time.Millisecond)
		time.Sleep(1100 * time.Millisecond)
		expect(t, "all are known", pickedPeers(t, s, 30, itself), "a")
		for range 100 {
			s.Report("a", nil, 90*time.Millisecond)
		}
		time.Sleep(1100 * time.Millisecond)
		expect(t, "changed", pickedPeers(t, s, 30, itself), "b")
		if got := testing.AllocsPerRun(10, func() { _, _ = s.Next() }); got != 0 {
			t.Errorf("Next allocates %v times, want 0", got)
		}
	})
}

// Cancel releases a turn's load without recording a success or a failure.
func TestCancelEndsRequestWithoutRecordingSuccessOrFailure(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: itself, Seed: "me", Cooldown: time.Hour})
	s.Set([]string{"a", "b", "c", "d"})
	turn, err := s.Take(selector.Want{Exclude: []string{"a", "b", "c"}})
	if err != nil {
		t.Fatal(err)
	}
	s.Report("d", errRefused, 0)
	turn.Cancel()
	for _, st := range s.Explain(selector.Want{}) {
		if st.Load != 0 {
			t.Errorf("%s has %d requests in flight after Cancel, want 0", st.Peer, st.Load)
		}
		if st.Peer == "d" && (st.Strikes != 1 || st.Tier != selector.Cooling) {
			t.Errorf("after Cancel, peer \"d\" has Tier = %v and Strikes = %d, want Tier = cooling and Strikes = 1", st.Tier, st.Strikes)
		}
	}
}

// At 1,000 requests per second, a 10% error rate produces three consecutive failures about once a
// second. That must not trigger a cool-down, but higher error rates must.
func TestOnlyHighErrorRatesCoolDownABusyPeer(t *testing.T) {
	for name, c := range map[string]struct {
		errors float64
		cools  bool
	}{"10 %": {0.1, false}, "50 %": {0.5, true}, "all": {1, true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := selector.New(selector.Config[string]{ID: itself, Seed: "me"})
				s.Set([]string{"a", "b", "c", "d"})
				rng := rand.New(rand.NewPCG(1, 2))
				seen := 0
				const requests = 20_000
				for i := range 4 * requests {
					time.Sleep(250 * time.Microsecond)
					p, _ := s.Next()
					if p != "a" {
						s.Report(p, nil, time.Millisecond)
						continue
					}
					seen++
					if i < 400 || rng.Float64() >= c.errors {
						s.Report(p, nil, time.Millisecond)
					} else {
						s.Report(p, errRefused, 0)
					}
				}
				got := float64(seen) / requests
				notAvoided := c.cools && got > 0.5
				wronglyAvoided := !c.cools && got < 0.99
				if notAvoided || wronglyAvoided {
					t.Errorf("the failing peer got %.2f of its fair share, want it avoided = %v", got, c.cools)
				}
			})
		})
	}
}

// An excluded peer's share is spread over all the others instead of going to its neighbour. This
// also holds when selection falls back to other zones or to standby peers.
func TestExcludedShareIsSpreadOverAllPeers(t *testing.T) {
	zones := func(c *selector.Config[backend]) {
		c.Zone = func(b backend) string { return b.zone }
		c.Home = "here"
	}
	for name, c := range map[string]struct {
		policy  selector.Policy
		tune    func(*selector.Config[backend])
		weights []int
		exclude []string
		want    []int
		within  int
	}{
		"turns":        {selector.RoundRobin, nil, []int{1, 1, 1, 1}, []string{"b1"}, []int{800, 0, 800, 800}, 0},
		"two of five":  {selector.RoundRobin, nil, []int{1, 1, 1, 1, 1}, []string{"b1", "b3"}, []int{800, 0, 800, 0, 800}, 0},
		"weights":      {selector.Weighted, nil, []int{1, 3, 1, 2}, []string{"b1"}, []int{600, 0, 600, 1200}, 1},
		"lot":          {selector.Random, nil, []int{1, 1, 1, 1}, []string{"b1"}, []int{800, 0, 800, 800}, 100},
		"least loaded": {selector.LeastLoaded, nil, []int{1, 1, 1, 1}, []string{"b1"}, []int{800, 0, 800, 800}, 100},
		"fastest":      {selector.Fastest, nil, []int{1, 1, 1, 1}, []string{"b1"}, []int{800, 0, 800, 800}, 100},
		"away":         {selector.RoundRobin, zones, []int{1, 1, 1, 1, 1}, []string{"b0", "b1"}, []int{0, 0, 800, 800, 800}, 0},
		"keys":         {selector.ByKey, zones, []int{1, 1, 1, 1}, []string{"b0"}, []int{0, 800, 800, 800}, 100},
		"stand by":     {selector.RoundRobin, nil, []int{1, 0, 0, 0}, []string{"b0"}, []int{0, 800, 800, 800}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := selector.Config[backend]{ID: byName, Seed: "me", Policy: c.policy, Weight: weightOf}
			if c.tune != nil {
				c.tune(&cfg)
			}
			s := selector.New(cfg)
			peers := backends(c.weights...)
			peers[0].zone = "here"
			s.Set(peers)
			taken := make(map[string]int)
			ordered := make(map[string]int)
			for i := range 2400 {
				turn, err := s.Take(selector.Want{Exclude: c.exclude, Key: fmt.Sprint(i)})
				if err != nil {
					t.Fatal(err)
				}
				taken[turn.Peer.name]++
				turn.Cancel()
			}
			for i := range 2400 {
				for p := range s.Order(selector.Want{Exclude: c.exclude, Key: fmt.Sprint(i)}) {
					ordered[p.name]++
					break
				}
			}
			for _, st := range s.Explain(selector.Want{Exclude: c.exclude}) {
				var i int
				fmt.Sscanf(st.ID, "b%d", &i)
				want := c.want[i]
				if got := taken[st.ID]; got < want-c.within || got > want+c.within {
					t.Errorf("Take picked %s %d times, want %d", st.ID, got, want)
				}
				if got := ordered[st.ID]; got < want-c.within || got > want+c.within {
					t.Errorf("Order() yielded peer %s first %d times, want %d", st.ID, got, want)
				}
				if got := int(math.Round(2400 * st.Share)); got != want && c.policy != selector.ByKey {
					t.Errorf("Explain predicts that %s gets %d picks, want %d", st.ID, got, want)
				}
			}
		})
	}
}

// A busy peer gets fewer picks, and an invalid load is treated as unknown.
func TestPeerWithHighReportedLoadGetsFewerPicks(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: itself, Seed: "me", Policy: selector.LeastLoaded})
	s.Set([]string{"idle", "usual", "busy", "negative", "not a number", "infinite", "unknown"})
	loads := map[string]float64{"idle": 0, "usual": 0.5, "busy": 4, "negative": -1, "not a number": math.NaN(), "infinite": math.Inf(1)}
	s.SetLoads(func(id string) (float64, bool) { l, ok := loads[id]; return l, ok })
	turns := map[string]int{}
	for range 7000 {
		turn, err := s.Take(selector.Want{})
		if err != nil {
			t.Fatal(err)
		}
		turns[turn.Peer]++
		turn.Done(nil, 0)
	}
	for id, n := range turns {
		want := turns["unknown"]
		switch id {
		case "idle":
			want = 2 * 1000 // it wins every comparison
		case "busy":
			want = 0
		}
		if math.Abs(float64(n-want)) > 200 {
			t.Errorf("peer \"%s\" was picked %d times, want about %d", id, n, want)
		}
	}
	s.SetLoads(func(string) (float64, bool) { return 0, false })
	expect(t, "no peer reports a load", pickedPeers(t, s, 200, itself), slices.Sorted(s.All())...)
}

// Fastest assumes the mean latency for a peer that has no reports yet.
func TestFastestPolicyTriesNewPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := selector.New(selector.Config[string]{ID: itself, Seed: "me", Policy: selector.Fastest})
		s.Set([]string{"fast", "slow", "new"})
		s.Report("fast", nil, time.Millisecond)
		s.Report("slow", nil, 3*time.Millisecond)
		turns := map[string]int{}
		for range 3000 {
			p, err := s.Next()
			if err != nil {
				t.Fatal(err)
			}
			turns[p]++
		}
		if turns["fast"] <= turns["new"] || turns["new"] <= turns["slow"] {
			t.Errorf("picks by peer = %v, want the most for \"fast\", then \"new\", then \"slow\"", turns)
		}
	})
}

// Fastest avoids a peer that reports a much higher load than the others, even at equal latency.
func TestFastestAvoidsPeerWithHighReportedLoad(t *testing.T) {
	s := selector.New(selector.Config[string]{ID: itself, Seed: "me", Policy: selector.Fastest})
	s.Set([]string{"a", "b", "busy"})
	s.SetLoads(func(id string) (float64, bool) { return map[string]float64{"a": 0.5, "b": 0.5, "busy": 4}[id], true })
	expect(t, "one is busy", pickedPeers(t, s, 300, itself), "a", "b")
}

// Fastest penalizes a peer whose reported load is at least three times the median. A median below
// 0.1 is treated as 0.1.
func TestFastestPenalizesLoadFarAboveMedian(t *testing.T) {
	for _, c := range []struct {
		median, load float64
		others       string // latency of a and b; c takes 1 ms
		picked       bool
	}{
		{0.5, 1.4, "2ms", true},
		{0.5, 2, "3ms", false},
		{0.5, 2, "5ms", true},
		{0, 0.25, "2ms", true},
		{0, 0.4, "3ms", false},
		{0, 0.4, "5ms", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := ofLetters(selector.Config[string]{Policy: selector.Fastest}, "a1 b1 c1")
			play(t, s, "a="+c.others+" b="+c.others+" c=1ms")
			s.SetLoads(func(p string) (float64, bool) {
				return map[string]float64{"a": c.median, "b": c.median, "c": c.load}[p], true
			})
			if got := pickedPeers(t, s, 30, itself); slices.Contains(got, "c") != c.picked {
				t.Errorf("case %+v: picked peers = %q, want peer \"c\" picked = %v", c, got, c.picked)
			}
		})
	}
}

// LeastLoaded counts each in-flight request twice if the peer reports that it is fully loaded.
// Random ignores both in-flight requests and reported load.
func TestLeastLoadedScalesInFlightByReportedLoad(t *testing.T) {
	for policy, want := range map[selector.Policy][2]int{selector.LeastLoaded: {100, 100}, selector.Random: {130, 170}} {
		s := ofLetters(selector.Config[string]{Policy: policy}, "a1 b1")
		s.SetLoads(func(p string) (float64, bool) { return map[string]float64{"b": 1}[p], true })
		if got := strings.Count(sequence(t, 300, taking(s, selector.Want{})), "b"); got < want[0] || got > want[1] {
			t.Errorf("policy %v: the busy peer got %d of 300 picks, want %d to %d", policy, got, want[0], want[1])
		}
	}
}

// taking returns a function that takes a turn and never ends it.
func taking(s *selector.Selector[string], w selector.Want) func() (string, error) {
	return func() (string, error) {
		turn, err := s.Take(w)
		return turn.Peer, err
	}
}
