package catalog

import (
	"cmp"
	"slices"
	"strings"

	"github.com/peerhq/peer/cluster"
)

// State is what runs where, as one View shows it. It is never changed.
type State struct {
	Index    uint64     // of the first View that shows these services
	Services []*Service // sorted by name

	view    *cluster.View
	members *Service // the members themselves: a service without a name
}

// Service is one service on all hosts, those that left apart. It is never changed.
type Service struct {
	Name      string
	Index     uint64      // of the first View that shows it like this
	Endpoints []*Endpoint // by member, then by the key of the service

	changes       []change // the last ones, oldest first
	completeAfter uint64   // all changes after this View are in changes
}

// A change of a service is one of its instances on the members called node.
type change struct {
	index uint64 // of the first View that shows it
	node  string
}

// maxChanges is how many changes of a service are remembered for [Service.ChangedSince].
const maxChanges = 256

// ChangedSince returns the names of the members whose instances of s are others than they
// were in the View of index, sorted, and false when so much has changed since that it
// is not known.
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

// appendChanges notes changes, on a copy: other states have s.changes too.
func (s *Service) appendChanges(last []change) {
	all := slices.Concat(s.changes, last)
	if more := len(all) - maxChanges; more > 0 {
		s.completeAfter = all[more-1].index
		all = all[more:]
	}
	s.changes = all
}

// Find returns the service called name, or nil when it runs nowhere. Without a name
// it is the members themselves.
func (s *State) Find(name string) *Service {
	if name == "" {
		return s.members
	}
	if i, ok := slices.BinarySearchFunc(s.Services, name, byName); ok {
		return s.Services[i]
	}
	return nil
}

// FindFold returns the service called name in whatever case, one of that very case
// first, or nil when it runs nowhere.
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

// Since returns the first View from which on the service called name has been as it
// is. One that runs nowhere goes by all, as does an empty name.
func (s *State) Since(name string) uint64 {
	if service := s.Find(name); service != nil && name != "" {
		return service.Index
	}
	return s.Index
}

// On returns the instances of s on the members called name.
func (s *Service) On(name string) []*Endpoint {
	at, _ := slices.BinarySearchFunc(s.Endpoints, name, func(e *Endpoint, name string) int { return strings.Compare(e.Member.Name, name) })
	end := at
	for end < len(s.Endpoints) && s.Endpoints[end].Member.Name == name {
		end++
	}
	return s.Endpoints[at:end]
}

// Eligible returns how many instances of s are handed out.
func (s *Service) Eligible() int { return len(s.eligible()) }

// InRotation says whether any instance of s is handed out.
func (s *Service) InRotation() bool { return slices.ContainsFunc(s.Endpoints, (*Endpoint).Eligible) }

// Drained says whether operators keep new work away from every instance of s.
func (s *Service) Drained() bool {
	return !slices.ContainsFunc(s.Endpoints, func(e *Endpoint) bool { draining, _ := e.Draining(); return !draining })
}

// countWithTag returns how many instances of s are on members with a tag, whatever their state.
func (s *Service) countWithTag(tag, value string) (n int) {
	for _, e := range s.Endpoints {
		if tag != "" && e.Member.Tags[tag] == value {
			n++
		}
	}
	return n
}

func (s *Service) eligible() []*Endpoint {
	out := make([]*Endpoint, 0, len(s.Endpoints))
	for _, e := range s.Endpoints {
		if e.Eligible() {
			out = append(out, e)
		}
	}
	return out
}

// edit is what becomes of one member's instances of a service.
type edit struct {
	member    *cluster.Member // as it was or is
	endpoints []*Endpoint     // by key; none: they are gone
}

// next returns the State of v. Only what differs between the two Views is looked at
// closely.
func (s *State) next(v *cluster.View) *State {
	next := &State{Index: s.Index, Services: s.Services, view: v, members: s.members}
	var members []edit
	services := map[string][]edit{} // each in the order of members
	for _, d := range differences(s.view, v) {
		before, after, m := d.before, d.after, cmp.Or(d.after, d.before)
		if before != nil && before.State == cluster.Left {
			before = nil
		}
		if after != nil && after.State == cluster.Left {
			after = nil
		}
		// editFor returns the edit of m's instances of the service called name.
		editFor := func(name string) *edit {
			es := services[name]
			if len(es) == 0 || es[len(es)-1].member != m {
				es = append(es, edit{member: m})
				services[name] = es
			}
			return &es[len(es)-1]
		}
		if after != nil {
			if before == nil || !sameMember(before, after) {
				members = append(members, edit{m, []*Endpoint{{Member: *after}}})
			}
			for _, service := range after.Services {
				e := editFor(service.Name)
				e.endpoints = append(e.endpoints, &Endpoint{*after, service})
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
		next.members = s.members.withEdits(members, v.Index)
	}
	if len(services) > 0 {
		next.Services = slices.Clone(s.Services)
	}
	for name, edits := range services {
		next.applyEdits(name, edits)
	}
	return next
}

// applyEdits changes the service called name in s, which nobody else knows yet.
func (s *State) applyEdits(name string, edits []edit) {
	i, known := slices.BinarySearchFunc(s.Services, name, byName)
	if !known {
		s.Services = slices.Insert(s.Services, i, &Service{Name: name, completeAfter: s.view.Index})
	}
	old := s.Services[i]
	s.Services[i] = old.withEdits(edits, s.view.Index)
	if s.Services[i].Index != old.Index {
		s.Index = s.view.Index
	}
	if len(s.Services[i].Endpoints) == 0 {
		s.Services = slices.Delete(s.Services, i, i+1)
	}
}

// withEdits returns s after edits, which are in the order of members, as the View of index
// shows it.
func (s *Service) withEdits(edits []edit, index uint64) *Service {
	out := &Service{Name: s.Name, Index: s.Index, Endpoints: make([]*Endpoint, 0, len(s.Endpoints)+len(edits)), changes: s.changes, completeAfter: s.completeAfter}
	rest := s.Endpoints
	var changes []change
	for _, e := range edits {
		at, _ := slices.BinarySearchFunc(rest, e.member, func(x *Endpoint, m *cluster.Member) int { return compare(&x.Member, m) })
		end := at
		for end < len(rest) && rest[end].Member.Instance == e.member.Instance {
			end++
		}
		slices.SortFunc(e.endpoints, func(a, b *Endpoint) int { return strings.Compare(a.Service.Key(), b.Service.Key()) })
		if !slices.EqualFunc(rest[at:end], e.endpoints, sameEndpoint) {
			out.Index = index
			changes = append(changes, change{index, e.member.Name})
		}
		out.Endpoints = append(append(out.Endpoints, rest[:at]...), e.endpoints...)
		rest = rest[end:]
	}
	out.Endpoints = append(out.Endpoints, rest...)
	if len(changes) > 0 {
		out.appendChanges(changes)
	}
	return out
}

// compare orders members as a View does.
func compare(a, b *cluster.Member) int {
	if a.Instance == b.Instance {
		return 0
	}
	return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Instance, b.Instance))
}

// difference is a member that two Views show differently; nil stands for one that a
// View does not have.
type difference struct{ before, after *cluster.Member }

// differences returns what a later View shows differently, in the order of members.
func differences(before, after *cluster.View) (out []difference) {
	order := func(a cluster.Member, b *cluster.Member) int { return compare(&a, b) }
	removed := len(before.Members) - len(after.Members)
	for i := range after.Members {
		m := &after.Members[i]
		if m.Index <= before.Index {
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
	next := 0
	for i := range before.Members {
		m := &before.Members[i]
		for next < len(after.Members) && compare(&after.Members[next], m) < 0 {
			next++
		}
		if next == len(after.Members) || after.Members[next].Instance != m.Instance {
			out = append(out, difference{before: m})
			if removed--; removed == 0 {
				break
			}
		}
	}
	slices.SortFunc(out, func(a, b difference) int { return compare(cmp.Or(a.after, a.before), cmp.Or(b.after, b.before)) })
	return out
}
