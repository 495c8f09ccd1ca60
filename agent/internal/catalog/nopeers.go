package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
)

// noPeersError says why no peer could be handed out: how many are out for which reason, and
// a few of them by name.
func (c *Catalog) noPeersError(q api.NextQuery) error {
	s := c.State()
	live := s.Find("").Eligible()
	if live == 0 {
		return api.KindNoPeers.Problem("members known: "+summarizeReasons(s.Find(""), api.NextQuery{}),
			"start more peers, or see `peer members` for why they are not alive"+recoveryHints(s.Find("")))
	}
	service := s.Find(q.Service)
	subject := "members"
	fix := "see `peer members --wide` for tags and services"
	if service == nil {
		return api.KindNoMatch.Problem(fmt.Sprintf("%d peers are live, none has service %.80s", live, q.Service),
			"see `peer services` for those that run somewhere")
	}
	if q.Service != "" {
		subject, fix = "instances of "+q.Service, "see `peer next --explain "+q.Service+"`"+recoveryHints(service)
	}
	return api.KindNoMatch.Problem(subject+": "+summarizeReasons(service, q), fix)
}

// recoveryHints says how those of s that are on live members, but out of rotation, come back:
// a few ways, each once.
func recoveryHints(s *Service) string {
	var out []string
	for _, e := range s.Endpoints {
		if hint := e.recoveryHint(); hint != "" && e.Member.Live() && !slices.Contains(out, hint) && len(out) < 3 {
			out = append(out, hint)
		}
	}
	return strings.Join(append([]string{""}, out...), "; ")
}

// StillOut says why the member called node is out of rotation, or without an empty name the
// instances on it of the service called name, or the one with that id if there is no such
// service, and how they come back. It returns "" when they are in rotation.
func (c *Catalog) StillOut(node, name string) string {
	s := c.State()
	services := s.Services
	if name == "" {
		services = []*Service{s.members}
	}
	named := slices.ContainsFunc(services, func(service *Service) bool { return service.Name == name && len(service.On(node)) > 0 })
	var out []string
	for _, service := range services {
		for _, e := range service.On(node) {
			if why := e.Why(); why != "" && e.Member.Self && (service.Name == name || !named && e.Service.Key() == name) {
				if key := e.Service.Key(); key != name {
					why = key + ": " + why
				}
				out = append(out, strings.TrimSuffix(why+"; "+e.recoveryHint(), "; "))
			}
		}
	}
	return strings.Join(out, "; ")
}

// summarizeReasons counts the instances of s by the reason why q gets none of them, the most
// common one first.
func summarizeReasons(s *Service, q api.NextQuery) string {
	names := map[string][]string{}
	for _, e := range s.Endpoints {
		why := e.skipReason(q)
		names[why] = append(names[why], e.Member.Name)
	}
	order := slices.SortedFunc(maps.Keys(names), func(a, b string) int {
		return cmp.Or(len(names[b])-len(names[a]), strings.Compare(a, b))
	})
	for i, why := range order {
		order[i] = fmt.Sprintf("%d %s (%s)", len(names[why]), why, text.Several(slices.Compact(names[why])))
	}
	return strings.Join(order, ", ")
}

// skipReason says in a few words why q does not get e.
func (e *Endpoint) skipReason(q api.NextQuery) string {
	draining, _ := e.Draining()
	switch {
	case !e.Member.Live() && e.Member.Shadowed:
		return "of a name that another one has"
	case !e.Member.Live():
		return string(e.Member.State)
	case e.Service.Failing && !e.Member.Draining:
		return "failing its callers"
	case draining:
		return "draining"
	case !e.Eligible():
		return "critical"
	case slices.ContainsFunc(q.Exclude, e.matchesName):
		return "excluded"
	}
	for _, k := range slices.Sorted(maps.Keys(q.Tags)) {
		if !hasTag(e.Member.Tags, k, q.Tags[k]) {
			return "without the host tag " + k + ":" + q.Tags[k]
		}
	}
	for _, t := range q.ServiceTags {
		if !slices.Contains(e.Service.Tags, t) {
			return "without service tag " + t
		}
	}
	return "back in rotation just now"
}
