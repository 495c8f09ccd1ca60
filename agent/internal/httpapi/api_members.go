package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/rotation"
)

const (
	// joinTimeout bounds a join; it is below httpserver.WriteTimeout.
	joinTimeout = 20 * time.Second
	// maxJoinAddrs is the maximum number of addresses in one join request.
	maxJoinAddrs = 64
)

// membersAPI serves the membership routes: list, join, forget and leave.
type membersAPI struct {
	view  StateReader
	admin Admin
	cache *responseCache
}

func (a membersAPI) list(r *request) (any, error) {
	filter := r.query.memberFilter()
	return a.blockingRead(r, func(m api.Members) (any, error) {
		selected := rotation.Selected(m.Members, filter.status)
		m.Members = slices.DeleteFunc(slices.Clone(m.Members), func(m api.Member) bool { return !filter.matches(m) })
		for i, member := range m.Members {
			m.Members[i].Eligible = filter.status(member) == selected
		}
		return normalizeMembers(m), nil
	})
}

func (a membersAPI) get(r *request) (any, error) {
	return a.blockingRead(r, func(m api.Members) (any, error) { return findMember(m.Members, r.name()) })
}

// blockingRead waits for a membership change if the query has ?index, and then returns the
// response that build makes from the member list.
func (a membersAPI) blockingRead(r *request, build func(api.Members) (any, error)) (any, error) {
	b := r.query.blocking()
	if r.query.err != nil {
		return nil, r.query.err
	}
	// The index is the version of the member list. Block only if the client has the current
	// version. A higher index dates from before a restart of this agent.
	if b.wait > 0 && a.view.Members().Index == b.index {
		r.waitForChange(b, a.view.MembersChanged)
	}
	return a.cache.respond(r, func() (any, uint64, error) {
		m := a.view.Members()
		doc, err := build(m)
		return doc, m.Index, err
	})
}

// findMember returns the named member. If two running agents have that name, it returns the one
// that is eligible for load balancing.
func findMember(all []api.Member, name string) (api.Member, error) {
	var found *api.Member
	for i := range all {
		m := &all[i]
		if m.Name != name {
			continue
		}
		moreEligible := found != nil && m.Eligible && !found.Eligible
		if found == nil || moreEligible {
			found = m
		}
	}
	if found != nil {
		return normalizeMember(*found), nil
	}
	names := make([]string, len(all))
	for i, m := range all {
		names[i] = m.Name
	}
	return api.Member{}, api.KindNoMember.Problem(fmt.Sprintf("no member is called %q", name),
		suggest(name, names, "see /v1/members for the members known here"))
}

// joinProblem is the error response to a join in which no address answered. It includes the error
// for each address.
type joinProblem struct {
	*api.Problem
	api.JoinResult
}

func (p joinProblem) Unwrap() error { return p.Problem }

func (a membersAPI) join(r *request) (any, error) {
	var req api.JoinRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if err := checkAddrs(req.Addrs); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), joinTimeout)
	defer cancel()
	res := a.admin.Join(ctx, req.Addrs)
	res.Joined = orEmpty(res.Joined)
	res.Errors = orEmpty(res.Errors)
	if len(res.Joined) > 0 {
		return res, nil
	}
	detail := "none of the addresses answered"
	if len(res.Errors) > 0 {
		detail = res.Errors[0].Addr + ": " + res.Errors[0].Error
		if more := len(res.Errors) - 1; more > 0 {
			detail += fmt.Sprintf(" (and %d more)", more)
		}
	}
	p := api.KindJoinFailed.Problem(detail,
		"check that an agent with the same cluster label and key is listening there, and that no firewall blocks it")
	return nil, joinProblem{p, res}
}

func checkAddrs(addrs []string) error {
	const fix = `send {"addrs":["HOST:PORT"]}`
	if len(addrs) == 0 {
		return badRequest(fix, "addrs is empty")
	}
	if len(addrs) > maxJoinAddrs {
		return badRequest("send only a few addresses; the agent discovers the other members through them",
			"addrs has %d entries, more than %d", len(addrs), maxJoinAddrs)
	}
	for _, a := range addrs {
		if a == "" || len(a) > 300 || strings.ContainsFunc(a, func(c rune) bool { return unicode.IsSpace(c) || unicode.IsControl(c) }) {
			return badRequest(fix, "%q is not an address", a)
		}
	}
	return nil
}

func (a membersAPI) forget(r *request) (any, error) {
	if err := r.requireNoBody(); err != nil {
		return nil, err
	}
	f, err := a.admin.Forget(r.name())
	return f, ensureProblem(err, api.KindNotPossible, "see /v1/members for the members known here")
}

// forgetFailed removes every member that is neither alive nor suspect.
func (a membersAPI) forgetFailed(r *request) (any, error) {
	if err := r.requireNoBody(); err != nil {
		return nil, err
	}
	all := api.Forgotten{Schema: api.SchemaForgotten, Members: []api.ForgottenMember{}}
	for _, m := range a.view.Members().Members {
		if m.State == api.StateAlive || m.State == api.StateSuspect {
			continue
		}
		f, err := a.admin.Forget(m.Name)
		switch p := toProblem(ensureProblem(err, api.KindNotPossible, "send the request to another agent")); {
		case p == nil:
			all.Members = append(all.Members, f.Members...)
		case p.Kind() == api.KindNoMember, p.Kind() == api.KindLiving:
			// The member was forgotten or came back in the meantime.
		default:
			return nil, p
		}
	}
	return all, nil
}

func (a membersAPI) leave(r *request) (any, error) {
	if err := r.requireNoBody(); err != nil {
		return nil, err
	}
	if err := a.admin.Leave(); err != nil {
		return nil, ensureProblem(err, api.KindNotPossible, "see /v1/status for what the agent is doing")
	}
	r.w.Header().Set("Connection", "close")
	return rawResponse{http.StatusAccepted, typeJSON, encodeJSON(map[string]string{"state": "leaving"})}, nil
}

// memberStates are the states that a filter may name.
var memberStates = []string{"alive", "suspect", "failed", "left", string(api.StateUnseen)}

// A memberFilter selects members. The zero filter selects all.
type memberFilter struct {
	states  []string
	tags    map[string]string
	service string
	name    string // a pattern with * and ? as wildcards
}

func (q *query) memberFilter() memberFilter {
	states := q.list("state")
	for _, s := range states {
		if !slices.Contains(memberStates, s) {
			q.fail(suggest(s, memberStates, "use "+strings.Join(memberStates, ", ")), "%q is not a member state", s)
		}
	}
	return memberFilter{states, q.tags(), q.single("service"), q.single("name")}
}

// status returns the status of m for a client that uses only the members with f's tags and service.
func (f memberFilter) status(m api.Member) rotation.Status {
	if usable := (memberFilter{tags: f.tags, service: f.service}); !usable.matches(m) {
		return rotation.Out
	}
	return rotation.OfMember(m)
}

// matches reports whether f selects m.
func (f memberFilter) matches(m api.Member) bool {
	if len(f.states) > 0 && !slices.Contains(f.states, string(m.State)) {
		return false
	}
	for k, v := range f.tags {
		if got, ok := m.Tags[k]; !ok || got != v {
			return false
		}
	}
	if f.service != "" && !slices.ContainsFunc(m.Services, func(s api.Service) bool { return s.Name == f.service }) {
		return false
	}
	return f.name == "" || f.name == m.Name || matchWildcard(f.name, m.Name)
}

// matchWildcard matches s against a pattern in which * stands for any characters and ? for
// any single one. It backtracks only to the last star, so its time is bounded.
func matchWildcard(pattern, s string) bool {
	p := []rune(pattern)
	t := []rune(s)
	i := 0         // position in p
	j := 0         // position in t
	lastStar := -1 // position in p of the last *, or -1
	resumeAt := 0  // position in t where the text that this * matches ends
	for j < len(t) {
		switch {
		case i < len(p) && p[i] == '*':
			lastStar = i
			resumeAt = j
			i++
		case i < len(p) && (p[i] == '?' || p[i] == t[j]):
			i++
			j++
		case lastStar >= 0:
			resumeAt++
			i = lastStar + 1
			j = resumeAt
		default:
			return false
		}
	}
	for i < len(p) && p[i] == '*' {
		i++
	}
	return i == len(p)
}
