package web

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
)

func hostLane(node, state, note string) Lane {
	return Lane{Key: "host " + node, Name: sanitize(node), Link: linkTo(KindMember, node), State: state, Note: sanitize(note)}
}

// shardList formats sorted shard numbers as ranges, such as "shards 0–3, 7".
func shardList(shards []int) string {
	const maxParts = 6
	var parts []string
	for from := 0; from < len(shards); {
		// Extend shards[from:to] while its numbers are consecutive.
		to := from
		for to < len(shards) && shards[to]-shards[from] == to-from {
			to++
		}
		part := strconv.Itoa(shards[from])
		if to-from > 1 {
			part += "–" + strconv.Itoa(shards[to-1])
		}
		parts = append(parts, part)
		from = to
	}
	if len(parts) > maxParts {
		parts = append(parts[:maxParts], "…")
	}
	if len(shards) == 1 {
		return "shard " + parts[0]
	}
	return "shards " + strings.Join(parts, ", ")
}

// runState returns the state, which selects an icon, for the outcome of r.
func runState(r api.Run) string {
	switch {
	case r.Maintenance:
		return "left"
	case runFailed(r):
		return "failed"
	case r.ForcedStop == api.ForcedKill:
		return "warn"
	case r.Outcome == api.RunYielded:
		return "left"
	}
	return "alive"
}

// visible returns the periods (runs or gaps) that overlap the time range w.
func (w window) visible(ps []period) []period {
	return filterSlice(ps, w.overlaps)
}

// drawLanes adds the bars for runs to lanes, which is keyed by host, and returns the lanes
// sorted by host name.
func (w window) drawLanes(lanes map[string]Lane, runs []period, sharded bool) []Lane {
	byHost := map[string][]period{}
	for _, p := range runs {
		byHost[p.Node] = append(byHost[p.Node], p)
	}
	maxShards := 1
	if sharded {
		for _, terms := range byHost {
			maxShards = max(maxShards, slices.Max(w.termsPerColumn(terms)))
		}
	}
	out := []Lane{}
	for _, node := range slices.SortedFunc(maps.Keys(lanes), compareNatural) {
		l := lanes[node]
		if sharded {
			l.Bars = w.shardBars(byHost[node], maxShards)
		} else {
			l.Bars = w.runBars(byHost[node])
		}
		for i, bar := range l.Bars {
			if bar.Kind == "running" && l.isInDoubt {
				l.Bars[i].Kind = "unknown"
			}
		}
		out = append(out, l)
	}
	return out
}

// incidents returns the latest failures, kills, handovers and gaps, newest first. If sharded is true,
// identical incidents on several shards within a few seconds are merged into one line.
func (w window) incidents(runs, gaps []period, sharded bool) []Event {
	type incident struct {
		at          time.Time
		state, text string
		shards      []int
		timePrefix  string // "by " or "after " if the exact time is unknown
	}
	var all []incident
	add := func(p period, at time.Time, state, text string) {
		e := incident{at: at, state: state, text: text}
		if _, shard := splitShardLock(p.Name); sharded && shard >= 0 {
			e.shards = []int{shard}
		}
		if p.Outcome == api.RunVanished {
			e.timePrefix = "by "
			if at.Equal(p.Started) {
				e.timePrefix = "after "
			}
		}
		all = append(all, e)
	}
	for _, p := range runs {
		if runFailed(p.Run) || p.Outcome == api.RunYielded || p.ForcedStop == api.ForcedKill {
			at := p.end
			if p.Outcome == api.RunVanished && at.Equal(w.now) { // no later term bounds its end
				at = p.Started
			}
			add(p, at, runState(p.Run), sanitize(p.Node)+" "+describeEnd(p.Run))
		}
	}
	for _, g := range gaps {
		if g.Outcome != api.RunVanished { // its term has a line already
			add(g, g.Started, "warn", g.Reason)
		}
	}
	slices.SortStableFunc(all, func(a, b incident) int { return b.at.Compare(a.at) })
	var lines []incident
	for _, e := range all {
		i := slices.IndexFunc(lines, func(l incident) bool { return e.shards != nil && l.text == e.text && l.at.Sub(e.at) < 5*time.Second })
		switch {
		case i >= 0:
			lines[i].shards = append(lines[i].shards, e.shards...)
		case len(lines) < maxIncidents:
			lines = append(lines, e)
		}
	}
	out := []Event{}
	for i, l := range lines {
		if l.shards != nil {
			l.text += " (" + shardList(slices.Compact(slices.Sorted(slices.Values(l.shards)))) + ")"
		}
		at := newTimestamp(l.at, w.now)
		at.Text = l.timePrefix + at.Text
		out = append(out, Event{Key: strconv.Itoa(i), At: at, State: l.state, Text: l.text})
	}
	return out
}
