package selector_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/peerhq/peer/selector"
)

type host struct{ Name, Addr string }

func (h host) ID() string { return h.Name }

// Each peer gets one pick in a round. The order is random, so that a program which picks once and
// exits does not always get the same peer.
func Example() {
	s := selector.New(selector.Config[host]{ID: host.ID})
	s.Set([]host{
		{"anna", "10.0.0.1:80"},
		{"bert", "10.0.0.2:80"},
		{"carl", "10.0.0.3:80"},
	})
	for range 3 {
		h, err := s.Next()
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(h.Name, h.Addr)
	}
	// Unordered output:
	// anna 10.0.0.1:80
	// bert 10.0.0.2:80
	// carl 10.0.0.3:80
}

// If a peer fails, try the next one. All yields each peer once.
func ExampleSelector_All() {
	s := selector.New(selector.Config[host]{ID: host.ID})
	s.Set([]host{{"anna", "10.0.0.1:80"}, {"bert", "10.0.0.2:80"}, {"carl", "10.0.0.3:80"}})

	ask := func(h host) error {
		if h.Name == "bert" {
			return nil
		}
		return errors.New("no answer")
	}
	for h := range s.All() {
		if err := ask(h); err != nil {
			s.Report(h, err, 0)
			continue
		}
		fmt.Printf("%s: ok\n", h.Name)
		break
	}
	// Output: bert: ok
}

// Set preserves the position in the rotation.
func ExampleSelector_Set() {
	s := selector.New(selector.Config[string]{ID: func(s string) string { return s }})
	pick := func(n int) (picked []string) {
		for range n {
			p, err := s.Next()
			if err != nil {
				fmt.Println(err)
				break
			}
			picked = append(picked, p)
		}
		return picked
	}
	s.Set([]string{"a", "b", "c", "d"})
	round := pick(2)
	s.Set([]string{"d", "c", "b", "a"}) // the same peers, so the round is completed
	round = append(round, pick(2)...)
	slices.Sort(round)
	fmt.Println(round)

	s.Set([]string{"d", "c", "b"}) // a has left
	round = pick(3)
	slices.Sort(round)
	fmt.Println(round)
	// Output:
	// [a b c d]
	// [b c d]
}

func ExampleSelector_Next() {
	s := selector.New(selector.Config[string]{ID: func(s string) string { return s }})
	_, err := s.Next()
	fmt.Println(errors.Is(err, selector.ErrNoPeers))
	// Output: true
}

// Take returns a peer and its tier. Call Done to report the outcome of the request.
func ExampleSelector_Take() {
	s := selector.New(selector.Config[host]{ID: host.ID, Policy: selector.LeastLoaded})
	s.Set([]host{{"anna", "10.0.0.1:80"}, {"bert", "10.0.0.2:80"}})

	var tried []string
	for range 3 {
		turn, err := s.Take(selector.Want{Exclude: tried})
		if err != nil {
			fmt.Println(err)
			break
		}
		turn.Done(errors.New("no answer"), 0)
		tried = append(tried, turn.Peer.Name)
		fmt.Println("tried a peer that is", turn.Tier)
	}
	// Output:
	// tried a peer that is live
	// tried a peer that is live
	// selector: no peer matches: 2 of 2 would, and all of them are excluded
}

// A peer that fails is skipped for a while.
func ExampleSelector_Report() {
	s := selector.New(selector.Config[string]{ID: func(s string) string { return s }})
	s.Set([]string{"a", "b", "c"})
	s.Report("b", errors.New("connection refused"), 0)
	for range 4 {
		p, err := s.Next()
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(p)
	}
	// Unordered output:
	// a
	// c
	// a
	// c
}

// With applies a different policy to the same peers, in this case weighted round robin.
func ExampleSelector_With() {
	type peer struct {
		name   string
		weight int
	}
	s := selector.New(selector.Config[peer]{
		ID:     func(p peer) string { return p.name },
		Weight: func(p peer) int { return p.weight },
	})
	s.Set([]peer{{"large", 3}, {"small", 1}})
	turns := map[string]int{}
	for range 400 {
		p, err := s.With(selector.Weighted).Next()
		if err != nil {
			fmt.Println(err)
			return
		}
		turns[p.name]++
	}
	fmt.Println(turns)
	// Output: map[large:300 small:100]
}

// Every client maps a key to the same peer.
func ExampleSelector_NextFor() {
	for range 2 { // two clients
		s := selector.New(selector.Config[string]{ID: func(s string) string { return s }, Policy: selector.ByKey})
		s.Set([]string{"a", "b", "c", "d"})
		first, err := s.NextFor("user-42")
		if err != nil {
			fmt.Println(err)
			return
		}
		s.Set([]string{"d", "c", "b"})
		then, err := s.NextFor("user-42")
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(first, then)
	}
	// Output:
	// c c
	// c c
}

func ExampleSelector_Where() {
	type peer struct{ name, version string }
	s := selector.New(selector.Config[peer]{ID: func(p peer) string { return p.name }})
	s.Set([]peer{{"a", "1.0"}, {"b", "2.0"}, {"c", "2.0"}})
	v2 := s.Where("version=2.0", func(p peer) bool { return p.version == "2.0" })
	for range 4 {
		p, err := v2.Next()
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(p.name)
	}
	_, err := s.Where("version=3.0", func(p peer) bool { return p.version == "3.0" }).Next()
	fmt.Println(errors.Is(err, selector.ErrNoMatch), err)
	// Unordered output:
	// b
	// c
	// b
	// c
	// true selector: no peer matches: none of 3
}

func ExampleSelector_Explain() {
	s := selector.New(selector.Config[string]{
		ID:       func(s string) string { return s },
		Self:     "a",
		SelfRule: selector.SelfLast,
	})
	s.Set([]string{"a", "b", "c"})
	for _, st := range s.Explain(selector.Want{Exclude: []string{"c"}}) {
		fmt.Printf("%s %v: %s\n", st.ID, st.Tier, st.Why)
	}
	// Output:
	// b live: takes turns
	// a last_resort: is this client itself, the last resort
	// c live: excluded by the caller
}

// Four hundred clients of a service with a hundred instances need not all connect to
// all. Each finds its own five, and no instance gets many more clients than another.
func ExampleSubset() {
	var instances, clients []string
	for i := range 100 {
		instances = append(instances, fmt.Sprint("web-", i))
	}
	for i := range 400 {
		clients = append(clients, fmt.Sprint("host-", i))
	}
	self := func(name string) string { return name }
	mine := selector.Subset(instances, self, clients, "host-7", 5)
	fmt.Println(len(mine), mine[0] != mine[1])
	// Output: 5 true
}

// If peers are discovered at run time, NextWait waits for the first one, and Change adds or removes
// individual peers.
func ExampleSelector_NextWait() {
	s := selector.New(selector.Config[host]{ID: host.ID})
	go func() {
		s.Change([]host{{"anna", "10.0.0.1:80"}}, nil)
	}()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	h, err := s.NextWait(ctx)
	fmt.Println(h.Name, err)

	s.Change([]host{{"bert", "10.0.0.2:80"}, {"carl", "10.0.0.3:80"}}, []string{"anna"})
	fmt.Println(s.Len())
	// Output:
	// anna <nil>
	// 2
}

// Order lists a key's replicas. The key belongs to the first peer, and moves to the second if the
// first is removed.
func ExampleSelector_Order() {
	policy, err := selector.ParsePolicy("by_key") // from a flag or a file
	if err != nil {
		fmt.Println(err)
		return
	}
	s := selector.New(selector.Config[string]{ID: func(s string) string { return s }, Policy: policy})
	s.Set([]string{"a", "b", "c", "d"})
	var replicas []string
	for peer, tier := range s.Order(selector.Want{Key: "user-42"}) {
		if replicas = append(replicas, peer); tier != selector.Live || len(replicas) == 2 {
			break
		}
	}
	fmt.Println(replicas)
	s.Set([]string{"a", "b", "d"})
	next, err := s.NextFor("user-42")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(next == replicas[1])
	// Output:
	// [c a]
	// true
}

// The peers report their load, and the less loaded one is picked.
func ExampleSelector_SetLoads() {
	s := selector.New(selector.Config[string]{ID: func(s string) string { return s }, Policy: selector.LeastLoaded})
	s.Set([]string{"a", "b"})
	loads := map[string]float64{"a": 0.9, "b": 0.2}
	s.SetLoads(func(peer string) (float64, bool) {
		load, ok := loads[peer]
		return load, ok
	})
	turn, err := s.Take(selector.Want{})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(turn.Peer)
	turn.Cancel() // the caller gave up, which says nothing about b
	// Output: b
}

// A client in the east prefers peers there. Three of four have failed: the last one does
// not get all requests, because SetHome says how many there should be.
func ExampleSelector_SetHome() {
	type peer struct{ name, zone string }
	s := selector.New(selector.Config[peer]{
		ID:   func(p peer) string { return p.name },
		Zone: func(p peer) string { return p.zone },
		Home: "east",
	})
	s.SetHome(4)
	s.Set([]peer{{"east-1", "east"}, {"west-1", "west"}, {"west-2", "west"}})
	turns := map[string]int{}
	for range 300 {
		p, err := s.Next()
		if err != nil {
			fmt.Println(err)
			return
		}
		turns[p.zone]++
	}
	fmt.Println(turns)
	// Output: map[east:100 west:200]
}

// Tally reports request counts since its last call, for use in metrics. Strained tells a program
// when to postpone optional work.
func ExampleSelector_Tally() {
	s := selector.New(selector.Config[string]{ID: func(s string) string { return s }})
	s.Set([]string{"a", "b"})
	s.Report("a", nil, 20*time.Millisecond)
	s.Report("a", errors.New("timeout"), 0)
	s.Tally(func(peer string, requests, failed int) { fmt.Println(peer, requests, failed) })
	if !s.Strained() {
		fmt.Println("time for a backup")
	}
	// Output:
	// a 2 1
	// time for a backup
}

// Give each busy worker its own cursor to avoid contention.
func ExampleSelector_Cursor() {
	s := selector.New(selector.Config[string]{ID: func(s string) string { return s }})
	s.Set([]string{"a", "b", "c"})
	results := make(chan map[string]int)
	for range 2 {
		go func() {
			turns := map[string]int{}
			c := s.Cursor()
			for range 300 {
				peer, err := c.Next()
				if err != nil {
					fmt.Println(err)
					break
				}
				turns[peer]++
			}
			results <- turns
		}()
	}
	fmt.Println(<-results)
	fmt.Println(<-results)
	// Output:
	// map[a:100 b:100 c:100]
	// map[a:100 b:100 c:100]
}
