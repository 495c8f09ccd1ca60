package main

import (
	"fmt"
	"math"
	"slices"

	"github.com/go-kratos/kratos/v2/selector/p2c"
	"github.com/go-kratos/kratos/v2/selector/wrr"

	"github.com/peerhq/peer/selector"
)

// every is how many picks there are between two changes.
const every = 37

// quality describes how evenly a balancer picks while its peers change.
type quality struct {
	spread  float64 // highest pick count of a stable peer, divided by the lowest
	longest int     // their longest wait, in turns
	flapper float64 // picks of the flapping peer, divided by its fair share
}

// churn runs the picks over n stable peers, while one more peer keeps joining and leaving.
func churn(t taker, n, picks int) quality {
	base := names("p", n)
	withFlapper := append(slices.Clone(base), "flapper")
	t.set(base)
	turns := make(map[string]int)
	last := make(map[string]int)
	for _, p := range base {
		last[p] = -1
	}
	here, fair := false, 0.0
	var q quality
	note := func(p string, i int) {
		q.longest = max(q.longest, i-last[p])
	}
	for i := range picks {
		if i > 0 && i%every == 0 {
			if here = !here; here {
				t.set(withFlapper)
			} else {
				t.set(base)
			}
		}
		if here {
			fair += 1 / float64(n+1)
		}
		p := t.next()
		turns[p]++
		if p != "flapper" {
			note(p, i)
			last[p] = i
		}
	}
	least, most := math.MaxInt, 0
	for _, p := range base {
		least, most = min(least, turns[p]), max(most, turns[p])
		note(p, picks) // count the wait since the peer's last pick, if it had any
	}
	q.spread = float64(most) / float64(least)
	q.flapper = float64(turns["flapper"]) / max(fair, 1)
	return q
}

var churned = []struct {
	name string
	make func() taker
}{
	{"**ours**: round robin", func() taker { return newOwn(selector.RoundRobin, nil) }},
	{"**ours**: weighted, equal shares", func() taker { return newOwn(selector.Weighted, nil) }},
	{"**ours**: less loaded of two", func() taker { return newOwn(selector.LeastLoaded, nil) }},
	{"atomic + snapshot", func() taker { return &counter{} }},
	{"mutex + slice", func() taker { return &locked{} }},
	{"grpc round_robin", func() taker { return newGRPC("round_robin", "{}") }},
	{"grpc weighted_round_robin, no reports", func() taker { return newGRPC("weighted_round_robin", weighted) }},
	{"go-kit round robin", func() taker { return newKit() }},
	{"kratos p2c", func() taker { return newKratos(p2c.New(), nil) }},
	{"kratos wrr", func() taker { return newKratos(wrr.New(), nil) }},
}

// measureQuality measures each balancer under churn.
func measureQuality(s settings) table {
	if !s.wants("quality") {
		return table{}
	}
	t := table{head: []string{fmt.Sprintf("quality, N = %d, a change every %d picks", members, every), "max/min", "longest wait", "share of the flapper"}}
	for _, c := range churned {
		q := churn(c.make(), members, s.picks)
		line := []string{c.name, fmt.Sprintf("%.3f", q.spread), fmt.Sprint(q.longest), fmt.Sprintf("%.2f", q.flapper)}
		t.lines = append(t.lines, line)
		say("quality, %s, load %.1f", c.name, load())
	}
	return t
}
