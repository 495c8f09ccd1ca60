package selector

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
)

// Where returns a selector of the peers of s for which match returns true, with the
// policy of s. The name identifies the filter: a later call with the same name returns
// the same selector and ignores match. So Where may be called for each request. The
// filter runs when the peers change, not for each pick.
//
// The 256 most recently used selectors are cached by name. An evicted selector still works
// for callers that hold it.
func (s *Selector[T]) Where(name string, match func(T) bool) *Selector[T] {
	combined := match
	parentMatch := s.builder.match
	if match == nil {
		combined = parentMatch
	} else if parentMatch != nil {
		combined = func(p T) bool { return parentMatch(p) && match(p) }
	}
	// The length prefix keeps one name from colliding with a chain of two filters.
	return s.peerSet.derive(s.name+" where "+strconv.Itoa(len(name))+":"+name, s.policy, combined)
}

// With returns a selector of the peers of s with the policy p. Like Where it may be
// called for each request.
func (s *Selector[T]) With(p Policy) *Selector[T] {
	if p == s.policy {
		return s
	}
	return s.peerSet.derive(s.name+" with "+p.String(), p, s.builder.match)
}

// maxDerived is the number of derived selectors that are cached by name.
const maxDerived = 256

// derive returns the cached selector called name, or creates it. If the cache is full, it
// evicts the least recently used selector.
func (ps *peerSet[T]) derive(name string, p Policy, match func(T) bool) *Selector[T] {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	s := ps.derived[name]
	if s == nil {
		if len(ps.derived) >= maxDerived {
			oldest := slices.MinFunc(slices.Collect(maps.Values(ps.derived)), func(a, b *Selector[T]) int {
				return cmp.Compare(a.lastLookup, b.lastLookup)
			})
			delete(ps.derived, oldest.name)
		}
		s = ps.selector(name, p, match)
		ps.derived[name] = s
	}
	ps.lookups++
	s.lastLookup = ps.lookups
	return s
}
