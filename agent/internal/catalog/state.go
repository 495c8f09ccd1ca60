package catalog

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/selector"
)

// State is an immutable index of the services and instances in one cluster.View, which is a
// snapshot of the members. Each View has an Index, a version number that grows with each change.
type State struct {
	// Version grows with each View, and when a grace period expires. It is at least the View's Index.
	Version  uint64
	Index    uint64     // the Version in which a service last changed
	Services []*Service // sorted by name

	view    *cluster.View
	members *Service  // the members themselves, as a service without a name
	expires time.Time // when the first grace period ends; zero if there is none
}

// Service is an immutable list of a service's instances on all members that have not left, and
// of its instances whose agent is restarting.
type Service struct {
	Name      string
	Index     uint64      // the State.Version in which the service last changed
	Endpoints []*Endpoint // sorted by member, then by service key

	reported      []*Endpoint // what the members report now
	restarting    []*Endpoint // in Endpoints, each replaces the reported instance with its member name and key
	anyFallback   bool        // some instance is damped, restarting or slow
	weighted      bool        // the instances differ in weight
	changes       []change    // the most recent changes, oldest first
	completeAfter uint64      // the field changes is complete for versions above this one
}

// A change records that a service's instances changed on the member called node.
type change struct {
	index uint64 // the first State.Version with the change
	node  string
}

// maxChanges is how many changes of a service are remembered for [Service.ChangedSince].
const maxChanges = 256

// ChangedSince returns the sorted names of the members whose instances of s have changed since
// the State with that version. It returns false if the changes are no longer all known.
func (s *Service) ChangedSince(index uint64) ([]string, bool) {
	if index < s.completeAfter {
		return nil, false
	}
	var out []string
	for _, c := range s.changes {
		if c.index > index {
			out = append(out, c.node)
		}
	}
	slices.Sort(out)
	return slices.Compact(out), true
}

// appendChanges appends added to s.changes, and drops the oldest changes beyond maxChanges. It
// copies the slice, because older States share it.
func (s *Service) appendChanges(added []change) {
	all := slices.Concat(s.changes, added)
	if excess := len(all) - maxChanges; excess > 0 {
		s.completeAfter = all[excess-1].index
		all = all[excess:]
	}
	s.changes = all
}

// Find returns the service called name, or nil if it runs nowhere. For an empty name it returns
// the members themselves.
func (s *State) Find(name string) *Service {
	if name == "" {
		return s.members
	}
	if i, ok := slices.BinarySearchFunc(s.Services, name, byName); ok {
		return s.Services[i]
	}
	return nil
}

// FindFold is like Find, but ignores case if there is no exact match.
func (s *State) FindFold(name string) *Service {
	if service := s.Find(name); service != nil {
		return service
	}
	if i := slices.IndexFunc(s.Services, func(service *Service) bool { return strings.EqualFold(service.Name, name) }); i >= 0 {
		return s.Services[i]
	}
	return nil
}

func byName(s *Service, name string) int { return strings.Compare(s.Name, name) }

// ChangeIndex returns the Version in which the service called name last changed. For an
// empty name or a service that runs nowhere, it returns s.Index, the last change of any service.
func (s *State) ChangeIndex(name string) uint64 {
	if service := s.Find(name); service != nil && name != "" {
		return service.Index
	}
	return s.Index
}

// OnMember returns the instances of s on the member called name. During a name conflict, that
// includes all members with this name.
func (s *Service) OnMember(name string) []*Endpoint { return onMember(s.Endpoints, name) }

// ReportedOn is like OnMember, but disregards grace periods.
func (s *Service) ReportedOn(name string) []*Endpoint { return onMember(s.reported, name) }

func onMember(sorted []*Endpoint, name string) []*Endpoint {
	at, _ := slices.BinarySearchFunc(sorted, name, func(e *Endpoint, name string) int { return strings.Compare(e.Member.Name, name) })
	end := at
	for end < len(sorted) && sorted[end].Member.Name == name {
		end++
	}
	return sorted[at:end]
}

// Selects reports whether a query with the filter matches may get e, an instance of s.
func (s *Service) Selects(e *Endpoint, matches func(*Endpoint) bool) bool {
	return matches(e) && e.Status() == s.selected(matches)
}

// selected returns the status of the instances that a query gets. matches is its filter.
func (s *Service) selected(matches func(*Endpoint) bool) rotation.Status {
	if !s.anyFallback { // the usual case needs no search
		return rotation.In
	}
	return rotation.Selected(s.Endpoints, func(e *Endpoint) rotation.Status {
		if !matches(e) {
			return rotation.Out
		}
		return e.Status()
	})
}

// matchesAll is the filter of a query without conditions.
func matchesAll(*Endpoint) bool { return true }

// EligibleCount returns the number of instances of s that a query without filters selects from.
func (s *Service) EligibleCount() int { return len(s.withStatus(s.selected(matchesAll))) }

// AnyEligible reports whether any instance of s may be selected. A slow one does not count, so that
// a service with only slow instances is reported as down.
func (s *Service) AnyEligible() bool { return slices.ContainsFunc(s.Endpoints, (*Endpoint).Healthy) }

// DefaultPolicy returns the policy for callers that name none. s may be nil.
func (s *Service) DefaultPolicy() selector.Policy {
	if s != nil && s.weighted {
		return selector.Weighted
	}
	return selector.RoundRobin
}

// Drained reports whether every instance of s is draining.
func (s *Service) Drained() bool {
	return !slices.ContainsFunc(s.Endpoints, func(e *Endpoint) bool {
		draining, _ := e.Draining()
		return !draining
	})
}

// countWithTag returns how many instances of s, in any state, are on members on which the given tag
// has the given value.
func (s *Service) countWithTag(tag, value string) (n int) {
	for _, e := range s.reported {
		if tag != "" && e.Member.Tags[tag] == value {
			n++
		}
	}
	return n
}

// withStatus returns the instances of s that have this status.
func (s *Service) withStatus(status rotation.Status) []*Endpoint {
	out := make([]*Endpoint, 0, len(s.Endpoints))
	for _, e := range s.Endpoints {
		if e.Status() == status {
			out = append(out, e)
		}
	}
	return out
}

// An edit replaces one member's instances of a service.
type edit struct {
	member    *cluster.Member // the new version of the member, or the old one if it was removed
	endpoints []*Endpoint     // the new instances; empty if all were removed
}

// withView returns the next State, for the View v. It rebuilds only the services of members that
// differ between the two Views, and those in restarting, which comes from graceTable.takeChanges.
func (s *State) withView(v *cluster.View, restarting map[string][]*Endpoint) *State {
	next := &State{Version: max(s.Version+1, v.Index), Index: s.Index, Services: s.Services, view: v, members: s.members}
	var members []edit
	services := map[string][]edit{} // keyed by service name; each list is sorted by member
	for _, d := range differences(s.view, v) {
		before := d.before
		after := d.after
		m := cmp.Or(after, before)
		if before != nil && before.State == cluster.Left {
			before = nil
		}
		if after != nil && after.State == cluster.Left {
			after = nil
		}
		// editFor returns the edit of m's instances of the service called name, and creates it
		// if needed.
		editFor := func(name string) *edit {
			edits := services[name]
			if len(edits) == 0 || edits[len(edits)-1].member != m {
				edits = append(edits, edit{member: m})
				services[name] = edits
			}
			return &edits[len(edits)-1]
		}
		if after != nil {
			if before == nil || !sameMember(before, after) {
				members = append(members, edit{m, []*Endpoint{{Member: *after}}})
			}
			for _, service := range after.Services {
				e := editFor(service.Name)
				e.endpoints = append(e.endpoints, &Endpoint{Member: *after, Service: service})
			}
		}
		if before == nil {
			continue
		}
		if after == nil {
			members = append(members, edit{m, nil})
		}
		for _, service := range before.Services {
			editFor(service.Name)
		}
	}
	if len(members) > 0 {
		next.members = s.members.withEdits(members, nil, next.Version)
	}
	for name := range restarting {
		if _, edited := services[name]; !edited {
			services[name] = nil
		}
	}
	if len(services) > 0 {
		next.Services = slices.Clone(s.Services)
	}
	for name, edits := range services {
		next.applyEdits(name, edits, restarting)
	}
	return next
}

// applyEdits changes the service called name in place, so s must not be published yet.
func (s *State) applyEdits(name string, edits []edit, restartingByService map[string][]*Endpoint) {
	i, known := slices.BinarySearchFunc(s.Services, name, byName)
	if !known {
		s.Services = slices.Insert(s.Services, i, &Service{Name: name, completeAfter: s.Version})
	}
	old := s.Services[i]
	restarting, changed := restartingByService[name]
	if !changed {
		restarting = old.restarting
	}
	s.Services[i] = old.withEdits(edits, restarting, s.Version)
	if s.Services[i].Index != old.Index {
		s.Index = s.Version
	}
	if len(s.Services[i].Endpoints) == 0 {
		s.Services = slices.Delete(s.Services, i, i+1)
	}
}

// withEdits returns a copy of s with edits applied, which must be sorted by member, as in a View.
// restarting replaces s.restarting, and index is the new State.Version.
func (s *Service) withEdits(edits []edit, restarting []*Endpoint, index uint64) *Service {
	out := &Service{
		Name: s.Name, Index: s.Index, reported: make([]*Endpoint, 0, len(s.reported)+len(edits)), changes: s.changes, completeAfter: s.completeAfter,
	}
	rest := s.reported
	var changes []change
	for _, e := range edits {
		at, _ := slices.BinarySearchFunc(rest, e.member, func(x *Endpoint, m *cluster.Member) int { return compareMembers(&x.Member, m) })
		end := at
		for end < len(rest) && rest[end].Member.Instance == e.member.Instance {
			end++
		}
		slices.SortFunc(e.endpoints, func(a, b *Endpoint) int { return strings.Compare(a.Service.Key(), b.Service.Key()) })
		if !slices.EqualFunc(rest[at:end], e.endpoints, sameEndpoint) {
			changes = append(changes, change{index, e.member.Name})
		}
		out.reported = append(append(out.reported, rest[:at]...), e.endpoints...)
		rest = rest[end:]
	}
	out.reported = append(out.reported, rest...)
	out.restarting = restarting
	out.Endpoints = withRestarting(out.reported, restarting)
	for _, e := range slices.Concat(missingFrom(s.restarting, restarting), missingFrom(restarting, s.restarting)) {
		changes = append(changes, change{index, e.Member.Name})
	}
	out.anyFallback = len(restarting) > 0 || slices.ContainsFunc(out.reported, func(e *Endpoint) bool {
		mayBeFallback := e.Member.State == cluster.Suspect || e.Service.Slow
		return mayBeFallback && e.isFallback()
	})
	out.weighted = slices.ContainsFunc(out.Endpoints, func(e *Endpoint) bool { return e.Weight() != out.Endpoints[0].Weight() })
	if len(changes) > 0 {
		out.Index = index
		out.appendChanges(changes)
	}
	return out
}

// withRestarting merges the restarting instances into the reported ones. If both have an instance,
// the restarting one wins.
func withRestarting(reported, restarting []*Endpoint) []*Endpoint {
	if len(restarting) == 0 {
		return reported
	}
	order := func(a, b *Endpoint) int {
		return cmp.Or(strings.Compare(a.Member.Name, b.Member.Name), strings.Compare(a.Service.Key(), b.Service.Key()))
	}
	out := slices.Clone(reported)
	for _, e := range restarting {
		at, found := slices.BinarySearchFunc(out, e, order)
		if found {
			out[at] = e
		} else {
			out = slices.Insert(out, at, e)
		}
	}
	return out
}

// missingFrom returns those of endpoints that are not in list.
func missingFrom(list, endpoints []*Endpoint) []*Endpoint {
	return slices.DeleteFunc(slices.Clone(endpoints), func(e *Endpoint) bool { return slices.Contains(list, e) })
}

// compareMembers orders members as a View does ("member order"): by name, then by Instance, the
// random ID of the agent's process.
func compareMembers(a, b *cluster.Member) int {
	if a.Instance == b.Instance {
		return 0
	}
	return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Instance, b.Instance))
}

// difference is a member that differs between two Views. A field is nil if its View does not
// have the member.
type difference struct{ before, after *cluster.Member }

// differences returns the members that were added, changed or removed between two Views, in
// member order.
func differences(before, after *cluster.View) (out []difference) {
	order := func(a cluster.Member, b *cluster.Member) int { return compareMembers(&a, b) }
	// Counting the removed members lets the search for them stop early, or be skipped. Their number
	// is the net decrease plus the number of added members, which the loop counts.
	removed := len(before.Members) - len(after.Members)
	for i := range after.Members {
		m := &after.Members[i]
		if m.Index <= before.Index { // m has not changed since the earlier View
			continue
		}
		d := difference{after: m}
		if at, found := slices.BinarySearchFunc(before.Members, m, order); found {
			d.before = &before.Members[at]
		} else {
			removed++
		}
		out = append(out, d)
	}
	if removed == 0 {
		return out
	}
	j := 0
	for i := range before.Members {
		m := &before.Members[i]
		for j < len(after.Members) && compareMembers(&after.Members[j], m) < 0 {
			j++
		}
		if j == len(after.Members) || after.Members[j].Instance != m.Instance {
			out = append(out, difference{before: m})
			removed--
			if removed == 0 {
				break
			}
		}
	}
	slices.SortFunc(out, func(a, b difference) int { return compareMembers(cmp.Or(a.after, a.before), cmp.Or(b.after, b.before)) })
	return out
}
