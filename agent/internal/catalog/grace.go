package catalog

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/restart"
)

// crashVerdictDelay is how long a crashed member may be shown as suspect (unreachable) while its
// partners vote. It is the failure detector's longest wait for objections.
const crashVerdictDelay = 2 * time.Second

// graceTable keeps the instances of agents that have just stopped or crashed, because an
// application usually outlives a restart of its agent. It must see each View, since a new agent's
// record replaces the old one. It is not safe for concurrent use.
type graceTable struct {
	view     *cluster.View
	byMember map[string][]grace // keyed by the member's name, which outlasts a restart
	nextEnd  time.Time          // when the first grace period ends; zero if there is none
	changed  map[string]bool    // the services that have changed since takeChanges

	vacancies vacancies // what a shard gets instead of a grace period
}

// A grace is the grace period of one instance.
type grace struct {
	endpoint *Endpoint
	end      time.Time
}

func newGraceTable() *graceTable {
	return &graceTable{view: &cluster.View{}, byMember: map[string][]grace{}, changed: map[string]bool{}, vacancies: vacancies{}}
}

// update starts and ends grace periods. It ignores a View that is older than the last one.
func (t *graceTable) update(v *cluster.View, now time.Time) {
	isNewer := v.Index > t.view.Index
	anyExpired := !t.nextEnd.IsZero() && !now.Before(t.nextEnd)
	if !isNewer && !anyExpired {
		return
	}
	if isNewer {
		t.vacancies.prune(now)
		for _, d := range differences(t.view, v) {
			t.vacancies.observe(d, now)
			if mayBeRestart(d, now) {
				t.start(cmp.Or(d.after, d.before), now)
			}
		}
		t.view = v
	}
	t.nextEnd = time.Time{}
	for name := range t.byMember {
		t.review(name, now)
	}
}

// mayBeRestart reports whether d is the end of an agent that was serving, and that may come back.
func mayBeRestart(d difference, now time.Time) bool {
	m := d.before
	if m == nil || m.Self || m.Ephemeral {
		return false
	}
	awaitedVerdict := m.State == cluster.Suspect && m.Cause == cluster.CauseUnreachable && now.Sub(m.Since) < crashVerdictDelay
	if !election.Serving(m) && !awaitedVerdict {
		return false
	}
	replaced := d.after == nil
	return replaced || d.after.State == cluster.Left || d.after.Cause == cluster.CauseCrashed
}

// start begins the grace periods of the instances in m's last record. A shard gets none: a last resort
// is chosen for a whole service, so a client that routes by key would disagree with its agent.
func (t *graceTable) start(m *cluster.Member, now time.Time) {
	for _, service := range m.Services {
		e := &Endpoint{Member: *m, Service: service, Restarting: true}
		hasGrace := slices.ContainsFunc(t.byMember[m.Name], func(g grace) bool { return g.endpoint.Service.Key() == service.Key() })
		if e.ownsShard() || hasGrace || !e.Healthy() {
			continue
		}
		t.byMember[m.Name] = append(t.byMember[m.Name], grace{e, now.Add(restart.AgentWindow)})
		t.changed[service.Name] = true
	}
}

// review ends the grace periods that are over on the member called name. The other instances get
// the member's current state.
func (t *graceTable) review(name string, now time.Time) {
	m := findMember(t.view, name)
	remaining := t.byMember[name][:0]
	for _, g := range t.byMember[name] {
		if m == nil || !now.Before(g.end) || endsGrace(m, g.endpoint) || hasSuccessor(t.view, g.endpoint) {
			t.changed[g.endpoint.Service.Name] = true
			continue
		}
		if g.endpoint.Member.State != m.State {
			g.endpoint = new(*g.endpoint)
			g.endpoint.Member.State = m.State
			g.endpoint.Member.Cause = m.Cause
			t.changed[g.endpoint.Service.Name] = true
		}
		if t.nextEnd.IsZero() || g.end.Before(t.nextEnd) {
			t.nextEnd = g.end
		}
		remaining = append(remaining, g)
	}
	t.byMember[name] = remaining
	if len(remaining) == 0 {
		delete(t.byMember, name)
	}
}

// findMember returns the member called name, or nil. Of several, it prefers the live one.
func findMember(v *cluster.View, name string) (found *cluster.Member) {
	i, _ := slices.BinarySearchFunc(v.Members, name, func(m cluster.Member, name string) int { return strings.Compare(m.Name, name) })
	for ; i < len(v.Members) && v.Members[i].Name == name; i++ {
		if found == nil || v.Members[i].Live() {
			found = &v.Members[i]
		}
	}
	return found
}

// endsGrace reports whether m's record makes the instance old obsolete. A critical or missing
// instance proves nothing, because every agent starts with critical checks and no announcements.
func endsGrace(m *cluster.Member, old *Endpoint) bool {
	moved := old.Service.Addr == "" && m.Addr.Addr() != old.Member.Addr.Addr()
	_, leads := election.CandidateOf(&old.Member, &old.Service) // a drain of its host does not stop a leader
	drained := m.Draining && !leads
	// An agent's last record may arrive after the news that it has left.
	stillListed := slices.ContainsFunc(m.Services, func(s cluster.Service) bool { return s.Key() == old.Service.Key() })
	withdrawn := m.Instance == old.Member.Instance && !stillListed
	if drained || moved || withdrawn {
		return true
	}
	for _, service := range m.Services {
		e := Endpoint{Member: *m, Service: service}
		decided := service.Draining || e.Status() != rotation.Out
		if decided && isSameInstance(service, old) {
			return true
		}
	}
	return false
}

// hasSuccessor reports whether old is a leader's instance, and v shows that its lock has been granted
// again, whether or not the successor is in rotation yet.
func hasSuccessor(v *cluster.View, old *Endpoint) bool {
	leader, elected := election.CandidateOf(&old.Member, &old.Service)
	if !elected {
		return false
	}
	fence, _ := strconv.ParseUint(old.Service.Meta["fence"], 10, 64)
	succeeds := func(c cluster.Candidate) bool {
		return c.Election == leader.Election && slices.ContainsFunc(c.Owned, func(claim cluster.Claim) bool { return claim.Fence > fence })
	}
	return slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return slices.ContainsFunc(m.Candidates, succeeds) })
}

// isSameInstance reports whether service, from a later record, is the instance old. The default id
// of an announced instance may change in a restart, so a new id at the same address counts too.
func isSameInstance(service cluster.Service, old *Endpoint) bool {
	if service.Key() == old.Service.Key() {
		return service.Name == old.Service.Name
	}
	atSameAddress := func(s cluster.Service) bool {
		return s.Name == old.Service.Name && s.Addr == old.Service.Addr && s.Port == old.Service.Port
	}
	ranBesideOld := slices.ContainsFunc(old.Member.Services, func(s cluster.Service) bool { return s.Key() == service.Key() && atSameAddress(s) })
	return atSameAddress(service) && !ranBesideOld
}

// takeChanges returns the restarting instances, possibly none, of each service for which they have
// changed since the last call.
func (t *graceTable) takeChanges() map[string][]*Endpoint {
	if len(t.changed) == 0 {
		return nil
	}
	out := map[string][]*Endpoint{}
	for name := range t.changed {
		out[name] = nil
	}
	for _, graces := range t.byMember {
		for _, g := range graces {
			if name := g.endpoint.Service.Name; t.changed[name] {
				out[name] = append(out[name], g.endpoint)
			}
		}
	}
	clear(t.changed)
	return out
}
