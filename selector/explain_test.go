package selector_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/selector"
)

func TestExplainDescribesEachPeerWithoutSideEffects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := selector.New(selector.Config[backend]{
			ID: byName, Seed: "me", Policy: selector.Weighted, Weight: weightOf,
			Zone: func(b backend) string { return b.zone }, Home: "here", HomeEnough: 1,
			Self: "b6", SelfRule: selector.SelfNever,
		})
		peers := backends(3, 1, 1, 0, 1, 1, 1)
		for i := range peers {
			peers[i].zone = "here"
		}
		peers[2].zone = "there"
		s.Set(peers)
		s.Report(peers[1], errRefused, 0)
		s.Report(peers[0], nil, 3*time.Millisecond)
		time.Sleep(250 * time.Millisecond)
		w := s.Where("not b5", func(b backend) bool { return b.name != "b5" })
		if _, err := w.Take(selector.Want{Exclude: []string{"b4"}}); err != nil { // b0
			t.Fatal(err)
		}

		want := selector.Want{Exclude: []string{"b4"}}
		before := w.Explain(want)
		for range 3 {
			if again := w.Explain(want); !slices.Equal(again, before) {
				t.Fatalf("Explain() = %+v, then %+v, want the same result", before, again)
			}
		}
		var order []string
		for p := range w.Order(want) {
			order = append(order, p.name)
		}
		lines := map[string]string{}
		for i, st := range before {
			if st.Rank >= 0 && (st.Rank != i || order[i] != st.ID) {
				t.Errorf("Explain lists %s at rank %d, but Order yields %q", st.ID, st.Rank, order)
			}
			lines[st.ID] = fmt.Sprintf("%v %.2f %d %v: %s", st.Tier, st.Share, st.Load, st.Latency, st.Why)
		}
		for id, want := range map[string]string{
			"b0": "live 1.00 1 3ms: takes turns",
			"b1": "cooling 0.00 0 0s: cooling down for 750ms after a failed request",
			"b2": "live 0.00 0 0s: live, but in another zone",
			"b3": "last_resort 0.00 0 0s: on standby",
			"b4": "live 0.00 0 0s: excluded by the caller",
			"b5": "last_resort 0.00 0 0s: does not match",
			"b6": "last_resort 0.00 0 0s: is this client itself, which is never selected",
		} {
			if lines[id] != want {
				t.Errorf("Explain() for %s = %q, want %q", id, lines[id], want)
			}
		}
	})
}

// ofLetters returns a selector whose peers are letters. "a2 b0" gives a the weight 2, and
// makes b a last resort.
func ofLetters(cfg selector.Config[string], peers string) *selector.Selector[string] {
	weights := map[string]int{}
	for p := range strings.FieldsSeq(peers) {
		weights[p[:1]] = int(p[1] - '0')
	}
	cfg.ID = itself
	cfg.Seed = "me"
	cfg.Weight = func(p string) int { return weights[p] }
	s := selector.New(cfg)
	s.Set(slices.Collect(maps.Keys(weights)))
	return s
}

// Explain lists the peers in the same order as the next call of Order.
func TestExplainPredictsOrder(t *testing.T) {
	for _, policy := range []selector.Policy{selector.RoundRobin, selector.Weighted, selector.ByKey} {
		s := ofLetters(selector.Config[string]{Policy: policy}, "a1 b2 c3 x0 y0 z0")
		for _, exclude := range []string{"", "a", "bc", "abc", "bx"} {
			for _, key := range names("key", 6) {
				w := selector.Want{Key: key, Exclude: strings.Split(exclude, "")}
				var got []string
				for _, st := range s.Explain(w)[:6-len(exclude)] {
					got = append(got, st.ID)
				}
				expect(t, fmt.Sprint(policy, w), got, ordered(s, w)...)
			}
		}
	}
}

func TestExplainReportsTrafficShareOfEachPeer(t *testing.T) {
	type config = selector.Config[string]
	rtt := func(p string) time.Duration { return time.Duration(p[0]-'a'+1) * time.Millisecond }
	for _, c := range []struct {
		rule                         string
		cfg                          config
		peers, script, exclude, want string
	}{
		{"turns ignore weights", config{}, "a1 b3", "", "", "a 50 b 50"},
		{"by weight", config{Policy: selector.Weighted}, "a1 b3 c4", "", "", "a 12 b 38 c 50"},
		{"without the excluded", config{Policy: selector.Weighted}, "a1 b3 c4", "", "c", "a 25 b 75"},
		{"keys go by weight", config{Policy: selector.ByKey}, "a1 b3", "", "", "a 25 b 75"},
		{"too few at home, and none elsewhere", config{Policy: selector.Weighted, Zone: func(string) string { return "" }, HomeEnough: 3}, "a1 b3", "", "", "a 25 b 75"},
		{"last resorts share", config{}, "a1 b0 c0", "", "a", "b 50 c 50"},
		{"the first to cool down gets all", config{}, "a1 b1 c1 d0", "c- 1ms b-", "a", "c 100"},
		{"the next nearest gets all", config{Policy: selector.Nearest, RTT: rtt}, "a1 b1 c1 d1 e1 f1 g1", "", "a", "b 100"},
		{"other zones come before last resorts", config{Zone: itself, Home: "a"}, "a1 b1 c1 d0", "", "a", "b 50 c 50"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := ofLetters(c.cfg, c.peers)
			play(t, s, c.script)
			var shares []string
			for _, st := range s.Explain(selector.Want{Exclude: strings.Split(c.exclude, "")}) {
				if st.Share != 0 {
					shares = append(shares, fmt.Sprintf("%s %.0f", st.ID, 100*st.Share))
				}
			}
			slices.Sort(shares)
			if got := strings.Join(shares, " "); got != c.want {
				t.Errorf("%s: Explain() shares in percent = %q, want %q", c.rule, got, c.want)
			}
		})
	}
}

// Peer b joins an hour after peer a.
func TestExplainGivesAReasonForEachPeer(t *testing.T) {
	type config = selector.Config[string]
	isB := func(p string) bool { return p == "b" }
	for _, c := range []struct {
		cfg              config
		script, id, want string
	}{
		{config{}, "b- 1s b-", "b", "cooling down for 2s after 2 failed requests in a row"},
		{config{Standby: isB, Self: "b"}, "", "b", "on standby"},
		{config{Standby: isB, Self: "a", SelfRule: selector.SelfLast}, "", "b", "on standby"},
		{config{Self: "c"}, "", "c", "does not match"},
		{config{Policy: selector.Nearest}, "a=1ms b=9ms", "b", "live, but farther than others"},
		{config{Policy: selector.ByKey}, "", "b", "selected by key"},
		{config{SlowStart: time.Minute}, "59s", "b", "in slow start: it has just joined"},
		{config{SlowStart: time.Minute}, "60s", "b", "takes turns"},
		{config{SlowStart: 2 * time.Hour}, "", "a", "takes turns"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c.cfg.ID = itself
			s := selector.New(c.cfg)
			s.Set([]string{"a", "c"})
			time.Sleep(time.Hour)
			s.Set([]string{"a", "b", "c"})
			play(t, s, c.script)
			all := s.Where("not c", func(p string) bool { return p != "c" }).Explain(selector.Want{})
			i := slices.IndexFunc(all, func(st selector.Standing[string]) bool { return st.ID == c.id })
			if got := all[i].Why; got != c.want {
				t.Errorf("Explain() reason for peer %s after %q = %q, want %q", c.id, c.script, got, c.want)
			}
		})
	}
}
