package recent

import (
	"maps"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/catalog"
)

// A summary maps each service in rotation to the filters that one of its instances passes. Filters
// are spelled as in a query of /v1/next.
type summary map[string][]string

const (
	// maxFilters bounds the entry of a service whose instances or hosts each have their own tag.
	maxFilters = 64
	// anyFilter replaces the filters of a service that has more than maxFilters.
	anyFilter = "*"
)

func filtersFor(serviceTags []string, hostTags map[string]string) []string {
	var filters []string
	for _, tag := range serviceTags {
		filters = append(filters, "service_tag="+tag)
	}
	for key, value := range hostTags {
		filters = append(filters, "tag="+key+":"+value)
	}
	return filters
}

func summarize(state *catalog.State) summary {
	s := summary{}
	for _, service := range state.Services {
		if service.AnyEligible() {
			s[service.Name] = filtersInRotation(service)
		}
	}
	return s
}

// summarizeLocal returns a summary of the services of this host. In place of filters, it has the keys of
// their instances that are in rotation here.
func summarizeLocal(state *catalog.State) summary {
	s := summary{}
	for _, service := range state.Services {
		for _, e := range service.Endpoints {
			if !e.Member.Self {
				continue
			}
			keys := s[service.Name]
			if e.Healthy() {
				keys = append(keys, e.Service.Key())
			}
			s[service.Name] = keys
		}
	}
	return s
}

func filtersInRotation(service *catalog.Service) []string {
	filters := map[string]bool{}
	for _, e := range service.Endpoints {
		if !e.Healthy() {
			continue
		}
		for _, filter := range filtersFor(e.Service.Tags, e.Member.Tags) {
			filters[filter] = true
		}
		if len(filters) > maxFilters {
			return []string{anyFilter}
		}
	}
	return slices.Collect(maps.Keys(filters))
}

// matches reports whether s has q's service with each of q's filters, though not necessarily on the
// same instance.
func (s summary) matches(q api.NextQuery) bool {
	known, found := s[q.Service]
	if slices.Contains(known, anyFilter) {
		return true
	}
	isUnknown := func(filter string) bool { return !slices.Contains(known, filter) }
	return found && !slices.ContainsFunc(filtersFor(q.ServiceTags, q.Tags), isUnknown)
}

// A history holds the time at which each entry left the rotation, or zero if it is still there.
type history map[entry]time.Time

// An entry is one filter of a service. With an empty filter, it is the service itself.
type entry struct{ service, filter string }

// observe records that exactly the entries of current are in rotation now.
func (h history) observe(current summary, now time.Time) {
	for e, left := range h {
		if left.IsZero() {
			h[e] = now
		}
	}
	for service, filters := range current {
		h[entry{service, ""}] = time.Time{}
		for _, filter := range filters {
			h[entry{service, filter}] = time.Time{}
		}
	}
}

// forget drops the entries that left the rotation before cutoff.
func (h history) forget(cutoff time.Time) {
	maps.DeleteFunc(h, func(_ entry, left time.Time) bool { return !left.IsZero() && left.Before(cutoff) })
}

// summary returns all entries of h, with sorted filters.
func (h history) summary() summary {
	s := summary{}
	for e := range h {
		s[e.service] = append(s[e.service], e.filter)
	}
	for service, filters := range s {
		slices.Sort(filters)
		s[service] = slices.DeleteFunc(filters, func(filter string) bool { return filter == "" })
	}
	return s
}
