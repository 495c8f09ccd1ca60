package web

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

func (b timelineBuilder) elections(doc api.Shards) TimelineList {
	var rows []Timeline
	for _, set := range doc.Elections {
		rows = append(rows, b.election(set))
	}
	add := func(t Timeline) {
		if !slices.ContainsFunc(rows, func(other Timeline) bool { return other.Key == t.Key }) {
			rows = append(rows, t)
		}
	}
	for _, t := range b.unknownRows(KindElection) {
		if b.index[t.Key] > 0 {
			add(t)
		}
	}
	for name := range b.terms {
		add(b.election(b.withoutCandidates(name)))
	}
	return b.list(rows, "election")
}

// withoutCandidates returns the election called name, of which gossip knows nothing.
func (b timelineBuilder) withoutCandidates(name string) api.ShardSet {
	set := api.ShardSet{Name: name, State: api.WorkIdle, Shards: make([]api.Shard, 1)}
	if i := slices.IndexFunc(b.recorded, func(other api.ShardSet) bool { return other.Name == name }); i >= 0 {
		set = b.recorded[i]
	}
	for _, r := range b.terms[name] {
		if _, shard := splitShardLock(r.Name); r.Name != name && shard >= len(set.Shards) {
			set.Shards = slices.Concat(set.Shards, make([]api.Shard, shard+1-len(set.Shards)))
		}
	}
	return set
}

// withStateOfTerm returns the lane l of a host, with the state of a term that runs there if that is worse.
func (b timelineBuilder) withStateOfTerm(l Lane, term api.Run) Lane {
	icon, note := b.stateOfRun(term)
	if l.State == "held" || isProblem(icon) && !isProblem(l.State) {
		l.State = icon
		l.Note += note
	}
	l.isInDoubt = l.isInDoubt || b.isInDoubt(term)
	return l
}

// election returns the timeline of one election: a lane for each host, and one for the times
// without an owner if there are any.
func (b timelineBuilder) election(set api.ShardSet) Timeline {
	terms := toPeriods(withCurrentTerms(b.terms[set.Name], set), true, b.now)
	win := newWindow(terms, len(set.Shards), b.query.Span, b.now)
	gaps := win.visible(ownerGaps(withoutRetainedSuccess(terms), b.now))
	terms = win.visible(terms)
	out := Timeline{
		Key: set.Name, Name: sanitize(set.Name), Link: linkTo(KindElection, set.Name),
		Axis: win.axis(), Incidents: win.incidents(terms, gaps, len(set.Shards) > 1),
	}
	out.State, out.Note = b.summarizeElection(set)
	lanes := map[string]Lane{}
	for _, p := range terms {
		lanes[p.Node] = hostLane(p.Node, "left", "no longer a candidate")
		if p.Outcome == api.RunRunning { // its candidate may not be announced
			lanes[p.Node] = hostLane(p.Node, "held", "holds the lock")
		}
	}
	for _, c := range set.Conflicts {
		out.State = worseState(out.State, "suspect")
		lanes[c.Node] = hostLane(c.Node, "suspect", "disagrees: wants "+plural(max(c.Shards, 1), "shard"))
	}
	for _, h := range set.Hosts {
		lanes[h.Node] = candidateLane(h, len(set.Shards))
	}
	for _, p := range terms {
		if p.Outcome == api.RunRunning {
			lanes[p.Node] = b.withStateOfTerm(lanes[p.Node], p.Run)
		}
	}
	out.Lanes = win.drawLanes(lanes, terms, len(set.Shards) > 1)
	if len(gaps) > 0 || len(set.Unowned) > 0 {
		out.Lanes = slices.Insert(out.Lanes, 0, unownedLane(set, unownedState(set), win.gapBars(gaps)))
	}
	// The lanes show every problem of an election, also a standby that could not take over.
	out.Open = isProblem(out.State) || slices.ContainsFunc(out.Lanes, func(l Lane) bool { return isProblem(l.State) })
	return out
}

// summarizeElection returns the state and the note of an election, for its row and for its own page.
func (b timelineBuilder) summarizeElection(set api.ShardSet) (state, note string) {
	var facts []string
	if describe.ToneOf(set.State) >= describe.ToneWarn {
		facts = append(facts, sanitize(string(set.State)))
	}
	if suspension, isSuspended := suspensionOf(b.status.Suspensions, set.Name); isSuspended {
		facts = append(facts, suspendedNote(suspension, b.now))
	}
	if isForgotten(b.terms[set.Name]) && len(set.Hosts) == 0 {
		facts = append(facts, "forgotten")
	}
	facts = append(facts, electionNote(set))
	if i := slices.IndexFunc(set.Shards, func(s api.Shard) bool { return s.Unconfirmed != "" }); i >= 0 {
		facts = append(facts, sanitize(set.Shards[i].Unconfirmed))
	}
	state = b.iconOfWork(set.Name, set.State)
	// The agent's verdict knows only the hosts of announced candidates.
	onSuspectHost := slices.ContainsFunc(set.Shards, func(s api.Shard) bool { return b.hosts[s.Node] == api.StateSuspect })
	if state == "alive" && onSuspectHost {
		state = "suspect"
		facts = append(facts, "its host is suspect")
	}
	return state, strings.Join(facts, "; ")
}

// unownedState returns the icon of the shards of set that have no owner.
func unownedState(set api.ShardSet) string {
	if len(set.Unowned) == 0 {
		return "left"
	}
	return iconOf(set.Shards[set.Unowned[0]].WorkState)
}

// withCurrentTerms returns terms plus a running term for each current shard owner in set that is
// missing from the history.
func withCurrentTerms(terms []api.Run, set api.ShardSet) []api.Run {
	type term struct {
		shard int
		fence uint64
	}
	shard := func(r api.Run) int {
		if r.Name == set.Name {
			return 0
		}
		_, i := splitShardLock(r.Name)
		return i
	}
	recorded := map[term]bool{}
	names := map[int]string{}
	for _, r := range terms {
		recorded[term{shard(r), r.Fence}] = true
		names[shard(r)] = r.Name
	}
	out := slices.Clone(terms)
	for _, s := range set.Shards {
		if s.Since != nil && !recorded[term{s.Shard, s.Fence}] {
			name := set.Name
			if len(set.Shards) > 1 {
				name += "/" + strconv.Itoa(s.Shard)
			}
			out = append(out, api.Run{Name: cmp.Or(names[s.Shard], name), Node: s.Node, Fence: s.Fence, Started: *s.Since, Outcome: api.RunRunning})
		}
	}
	return out
}

// electionNote returns a one-line summary of an election, such as "a leads, 3 candidates".
func electionNote(set api.ShardSet) string {
	switch {
	case len(set.Hosts) == 0 && !slices.ContainsFunc(set.Shards, func(s api.Shard) bool { return s.Node != "" }):
		return "no known candidates"
	case len(set.Shards) > 1 && len(set.Unowned) > 0:
		return fmt.Sprintf("%d of %d shards without an owner", len(set.Unowned), len(set.Shards))
	case len(set.Shards) != 1:
		return plural(len(set.Shards), "shard") + ", " + plural(len(set.Hosts), "candidate")
	case len(set.Unowned) > 0:
		return "no leader, " + plural(len(set.Hosts), "candidate")
	}
	leaders := len(filterSlice(set.Hosts, func(h api.ShardHost) bool { return h.Owned > 0 }))
	if leaders > 1 { // an election can be configured to have several leaders at once
		return plural(leaders, "host") + " lead, " + plural(len(set.Hosts), "candidate")
	}
	return sanitize(set.Shards[0].Node) + " leads, " + plural(len(set.Hosts), "candidate")
}

// candidateLane returns the lane, without bars, of a candidate in an election with that many
// shards.
func candidateLane(h api.ShardHost, shards int) Lane {
	state := "alive"
	note := "owns " + strconv.Itoa(h.Owned)
	switch {
	case h.State != api.StateAlive && h.State != "": // State is empty for a host that is not a member
		return hostLane(h.Node, sanitize(string(h.State)), "host "+string(h.State))
	case h.Owned == 0:
		state = "left"
		note = "standby"
	case shards == 1:
		note = "leads"
	}
	switch {
	case h.Draining:
		note += ", draining"
	case h.Ineligible == api.IneligibleNoRedis:
		state = "suspect"
		note += ", cannot use Redis"
	case h.Ineligible != "":
		state = "suspect"
		note += ", not eligible: " + cmp.Or(h.Reason, string(h.Ineligible))
	}
	return hostLane(h.Node, state, note)
}

// unownedLane returns the lane that shows when the election, or some of its shards, had no
// owner. state applies if that is so now.
func unownedLane(set api.ShardSet, state string, bars []Bar) Lane {
	out := Lane{Key: "gaps", Name: "no owner", State: "left", Note: "earlier", Bars: bars}
	if len(set.Unowned) > 0 {
		out.State = state
		out.Note = "now"
		if len(set.Shards) > 1 {
			out.Note = "now: " + shardList(set.Unowned)
		}
	}
	return out
}
