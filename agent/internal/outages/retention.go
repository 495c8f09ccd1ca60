package outages

import (
	"cmp"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
)

const keepFor = 30 * 24 * time.Hour

// A class is a group of entries that compete for space only with one another.
type class int

const (
	fault   class = iota
	routine       // clean stops and ephemeral members
	blind
)

// limits bound the entries that have ended. Blind spots are counted by cause instead of by name. The
// member table bounds the open outages.
var limits = [...]struct{ perName, total int }{fault: {20, 4000}, routine: {5, 1000}, blind: {50, 200}}

func classOf(o api.Outage) class {
	switch {
	case o.Blind:
		return blind
	case o.Ephemeral, o.Cause == api.OutageLeft:
		return routine
	}
	return fault
}

// prune sorts the entries, newest first, and drops those that are too old or beyond their limits.
func (h *history) prune(now time.Time) {
	slices.SortStableFunc(h.entries, func(a, b *entry) int { return cmp.Or(b.Start.Compare(a.Start), cmp.Compare(b.Name, a.Name)) })
	type group struct {
		class class
		name  string
	}
	perName := map[group]int{}
	var total [len(limits)]int
	h.entries = slices.DeleteFunc(h.entries, func(o *entry) bool {
		if o.discarded || o.End == "" {
			return o.discarded
		}
		g := group{classOf(o.Outage), o.Name}
		if o.Blind {
			g.name = string(o.Cause)
		}
		expired := now.Sub(o.Start)-time.Duration(o.LengthMS)*time.Millisecond > keepFor
		if expired || perName[g] >= limits[g.class].perName || total[g.class] >= limits[g.class].total {
			return true
		}
		perName[g]++
		total[g.class]++
		return false
	})
}

// proven prunes the entries, and returns those for which there is evidence, oldest first.
func (h *history) proven(now time.Time) []api.Outage {
	h.prune(now)
	out := make([]api.Outage, 0, len(h.entries))
	for _, e := range slices.Backward(h.entries) {
		if e.unproven {
			continue
		}
		o := e.Outage
		if o.End == "" {
			o.LengthMS = max(now.Sub(o.Start).Milliseconds(), 0)
		}
		o.Start = o.Start.UTC().Truncate(time.Millisecond)
		out = append(out, o)
	}
	return out
}

// report returns the history as the API shows it.
func (h *history) report(now time.Time) api.Outages {
	since := h.since
	if now.Sub(since) > keepFor {
		since = now.Add(-keepFor)
	}
	all := h.proven(now)
	countOthers(all, fault)
	countOthers(all, routine)
	return api.Outages{Schema: api.SchemaOutages, SeenBy: h.self, Since: since.UTC(), Outages: all}
}

// countOthers sets Others in the outages of class c. all is sorted oldest first.
func countOthers(all []api.Outage, c class) {
	var outages []*api.Outage
	for i, o := range all {
		if classOf(o) == c {
			outages = append(outages, &all[i])
		}
	}
	near := map[string]int{} // how many of outages[first:next] each name has
	first, next := 0, 0
	for _, o := range outages {
		for ; next < len(outages) && outages[next].Start.Sub(o.Start) <= catchUp; next++ {
			near[outages[next].Name]++
		}
		for ; o.Start.Sub(outages[first].Start) > catchUp; first++ {
			name := outages[first].Name
			near[name]--
			if near[name] == 0 {
				delete(near, name)
			}
		}
		o.Others = len(near) - 1
	}
}
