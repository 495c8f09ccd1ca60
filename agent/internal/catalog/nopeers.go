package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

// noPeersError explains why no peer could be selected for q: it groups the instances by the
// reason why each was skipped, and gives each group's size and a few member names.
func (c *Catalog) noPeersError(q api.NextQuery) error {
	s := c.State()
	live := s.Find("").EligibleCount() // the unnamed service lists the members themselves
	if live == 0 {
		return api.KindNoPeers.Problem("no member is in rotation: "+summarizeReasons(s.Find(""), api.NextQuery{}),
			"start more agents, or see `peer members` for why they are not alive"+recoveryHints(s.Find("")))
	}
	service := s.Find(q.Service)
	subject := "members"
	fix := "see `peer members --wide` for tags and services"
	if service == nil {
		return api.KindNoMatch.Problem(fmt.Sprintf("no member has service %.80s (live members: %d)", q.Service, live), missingServiceFix(s.view, q.Service))
	}
	if q.Service != "" {
		subject = "instances of " + q.Service
		fix = "see " + hint.Command("peer next --explain %s", q.Service) + recoveryHints(service)
	}
	return api.KindNoMatch.Problem(subject+": "+summarizeReasons(service, q), fix)
}

// missingServiceFix returns the advice for a service that no running member has.
func missingServiceFix(v *cluster.View, name string) string {
	for i := range v.Members {
		m := &v.Members[i]
		if m.State == cluster.Left && !m.Ephemeral && slices.ContainsFunc(m.Services, func(s cluster.Service) bool { return s.Name == name }) {
			return "start the agent on " + m.Name + ", which had the service when it stopped"
		}
	}
	return "see `peer services` for the known services"
}

// recoveryHints returns up to three different hints on how the instances of s on live members
// become selectable again. Each hint is preceded by "; ".
func recoveryHints(s *Service) string {
	var out []string
	for _, e := range s.Endpoints {
		if advice := e.recoveryHint(); advice != "" && election.Serving(&e.Member) && !slices.Contains(out, advice) && len(out) < 3 {
			out = append(out, advice)
		}
	}
	return strings.Join(append([]string{""}, out...), "; ")
}

// ExplainOutOfRotation explains why endpoints of the local member are out of rotation (not
// selectable), and how they recover. It returns "" if all are in rotation. node is the name of the
// local member.
//
// If name is empty, the endpoint is the member itself. If the member runs a service with that
// name, the endpoints are the instances of that service. Otherwise name is an instance ID.
func (c *Catalog) ExplainOutOfRotation(node, name string) string {
	s := c.State()
	services := s.Services
	if name == "" {
		services = []*Service{s.members}
	}
	isServiceName := slices.ContainsFunc(services, func(service *Service) bool { return service.Name == name && len(service.OnMember(node)) > 0 })
	var out []string
	for _, service := range services {
		for _, e := range service.OnMember(node) {
			matchesID := !isServiceName && e.Service.Key() == name
			selected := service.Name == name || matchesID
			inUse := e.Healthy() && e.Status() == service.selected(matchesAll)
			if why := e.IneligibleReason(); !inUse && e.Member.Self && selected {
				if key := e.Service.Key(); key != name {
					why = key + ": " + why
				}
				out = append(out, strings.TrimSuffix(why+"; "+e.recoveryHint(), "; "))
			}
		}
	}
	return strings.Join(out, "; ")
}

// summarizeReasons counts the instances of s by the reason why they were not selected for q,
// the most common reason first.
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
		order[i] = fmt.Sprintf("%d %s (%s)", len(names[why]), why, describe.ShortList(slices.Compact(names[why])))
	}
	return strings.Join(order, ", ")
}

// skipReason returns a few words on why e was not selected for q.
func (e *Endpoint) skipReason(q api.NextQuery) string {
	draining, _ := e.Draining()
	switch {
	case !e.Member.Live() && e.Member.Shadowed:
		return "with a name conflict"
	case !election.Serving(&e.Member) && !e.Restarting:
		return string(e.Member.State)
	case e.Service.Failing && !e.Member.Draining: // ejected by outlier detection
		return "ejected for errors"
	case draining:
		return "draining"
	case e.Status() == rotation.Out:
		return "critical"
	case slices.ContainsFunc(q.Exclude, e.matchesRef):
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
	return "back in rotation just now" // it became selectable after the pick failed
}
