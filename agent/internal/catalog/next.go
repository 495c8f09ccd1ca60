package catalog

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/selector"
)

// PickCounts counts the calls of Next by result: OK returned a peer, NoPeer found none.
type PickCounts struct{ OK, NoPeer atomic.Uint64 }

// PickCounts returns the counters of Next.
func (c *Catalog) PickCounts() *PickCounts { return &c.picks }

// Next selects up to q.Count different peers, which are instances of q.Service or, without a
// service, members. It returns the load balancer's pick, followed by others in
// failover order. If no peer is live or matches q, the error is an *api.Problem. With q.Explain
// it describes the choice without advancing the rotation. Right after a restart of this agent, Next
// may block for up to restart.CatchUpWindow, and during the handover of a shard for up to handoverWindow.
func (c *Catalog) Next(q api.NextQuery) (api.Next, error) {
	if err := c.cfg.CheckSettled(); err != nil {
		return api.Next{}, err
	}
	c.awaitInstance(q)
	if err := c.cfg.CheckSettled(); err != nil { // the agent may have begun to stop during the wait
		return api.Next{}, err
	}
	q = c.splitLists(q)
	if q.Policy == "" && q.Key != "" {
		q.Policy = api.PolicyByKey
	}
	if q.Policy == api.PolicyByKey && q.Key != "" && c.isSharded(q) {
		q.Policy = api.PolicyOwner
	}
	if q.Policy == api.PolicyOwner { // route to the elected owner of the key's shard
		return c.nextOwner(q)
	}
	policy := c.State().Find(q.Service).DefaultPolicy()
	if q.Policy != "" {
		p, err := selector.ParsePolicy(string(q.Policy))
		if err != nil {
			return api.Next{}, api.KindBadRequest.Problem(fmt.Sprintf("%v, %s", err, api.PolicyOwner),
				"use one of these policies, or omit the policy for round robin by weight")
		}
		policy = p
	}
	if len(q.ServiceTags) > 0 && q.Service == "" {
		return api.Next{}, api.KindBadRequest.Problem("service_tag without service", "add service=NAME, or use tag=KEY:VALUE to filter by member tags")
	}
	out := api.Next{Schema: api.SchemaNext, Policy: api.Policy(policy.String()), Peers: []api.NextPeer{}}
	s := c.selectorFor(q, policy)
	want := selector.Want{Key: q.Key, Exclude: c.excludedIDs(q)}
	count := max(q.Count, 1)
	if q.Explain {
		c.explain(&out, s, q, want, count)
		return out, nil
	}
	if s != nil {
		for e, tier := range s.Order(want) {
			out.Peers = append(out.Peers, apiPeer(e, tier))
			if len(out.Peers) == count {
				break
			}
		}
	}
	if len(out.Peers) == 0 {
		c.picks.NoPeer.Add(1)
		return api.Next{}, c.noPeersError(q)
	}
	c.picks.OK.Add(1)
	return out, nil
}

// selectorFor returns the selector for the instances that match the filters of q, or nil if no
// member runs the service.
func (c *Catalog) selectorFor(q api.NextQuery, policy selector.Policy) *selector.Selector[*Endpoint] {
	s := c.Selector(q.Service, func(e *Endpoint) bool { return e.matches(q) }, policy)
	if s == nil {
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(q.Tags)) {
		v := q.Tags[k]
		s = s.Where("tag="+k+":"+v, func(e *Endpoint) bool { return hasTag(e.Member.Tags, k, v) })
	}
	for _, t := range slices.Compact(slices.Sorted(slices.Values(q.ServiceTags))) {
		s = s.Where("service_tag="+t, func(e *Endpoint) bool { return slices.Contains(e.Service.Tags, t) })
	}
	if policy != selector.RoundRobin {
		s = s.With(policy)
	}
	return s
}

// hasTag reports whether tags has key with value. An empty value does not match a missing tag.
func hasTag(tags map[string]string, key, value string) bool {
	got, ok := tags[key]
	return ok && got == value
}

// apiPeer converts e to its API form. tier is e's priority class in the selector.
func apiPeer(e *Endpoint, tier selector.Tier) api.NextPeer {
	if e.isFallback() {
		tier = selector.LastResort
	}
	return api.NextPeer{
		Name: e.Member.Name, Addr: e.Addr(), Service: e.Service.Name, ID: e.Service.Key(), Port: e.Port(),
		Tags: e.Member.Tags, RTTMS: text.Millis(e.Member.RTT()), Tier: api.Tier(tier.String()),
	}
}

// explain fills out with the state of every candidate: first the instances that may be selected, in
// the order of selection, then the other instances and members. It also puts the first count
// selectable instances into out.Peers.
func (c *Catalog) explain(out *api.Next, s *selector.Selector[*Endpoint], q api.NextQuery, want selector.Want, count int) {
	type key struct {
		member cluster.Instance
		id     string
	}
	seen := map[key]bool{}
	if s != nil {
		for _, st := range s.Explain(want) {
			e := st.Peer
			seen[key{e.Member.Instance, e.id()}] = true
			entry := e.explainEntry(st.Rank, c.withHealthCause(e, st.Why))
			switch e.Status() {
			case rotation.Restarting:
				entry.Why = strings.TrimSuffix("its agent has just stopped and may be restarting; "+st.Why, "; ")
			case rotation.Slow:
				entry.Why = strings.TrimSuffix("health is critical because it answers late, but no other instance is left; "+st.Why, "; ")
			}
			entry.Share = st.Share
			entry.Strikes = st.Strikes // consecutive failed requests
			entry.LatencyMS = text.Millis(st.Latency)
			if st.Rank >= 0 {
				entry.Tier = apiPeer(e, st.Tier).Tier
				if len(out.Peers) < count {
					out.Peers = append(out.Peers, apiPeer(e, st.Tier))
				}
			}
			out.Explain = append(out.Explain, entry)
		}
	}
	for _, m := range c.cfg.View().Members {
		memberEndpoint := &Endpoint{Member: m}
		endpoints := []*Endpoint{}
		for _, service := range m.Services {
			if service.Name == q.Service {
				endpoints = append(endpoints, &Endpoint{Member: m, Service: service})
			}
		}
		switch {
		case q.Service == "":
			endpoints = append(endpoints, memberEndpoint)
		case len(endpoints) == 0:
			why := strings.TrimSuffix("it does not run "+q.Service+"; "+memberEndpoint.IneligibleReason(), "; ")
			out.Explain = append(out.Explain, memberEndpoint.explainEntry(-1, why))
		}
		for _, e := range endpoints {
			if !seen[key{m.Instance, e.id()}] {
				out.Explain = append(out.Explain, e.explainEntry(-1, c.withHealthCause(e, e.IneligibleReason())))
			}
		}
	}
}

// withHealthCause adds to why the reason why e is unhealthy, or where to find it.
func (c *Catalog) withHealthCause(e *Endpoint, why string) string {
	if !e.Unhealthy() || !election.Serving(&e.Member) {
		return why
	}
	if e.isLastResort() { // IneligibleReason mentions only critical health
		why = strings.TrimPrefix(why+"; health is warning", "; ")
	}
	var local *api.LocalService
	if e.Member.Self {
		local = c.cfg.LocalService(e.Service.Key())
	}
	return why + ": " + describe.HealthCause(e.Member.Name, e.Service.HealthCause, local)
}

// explainEntry returns the entry for e in an explanation. rank is its position in the order of
// selection, or -1 if it cannot be selected.
func (e *Endpoint) explainEntry(rank int, why string) api.Standing {
	return api.Standing{Name: e.Member.Name, ID: e.Service.Key(), Addr: e.Addr(), Port: e.Port(), Rank: rank, Why: why}
}

// errReported stands for the error of a request that a client has reported as failed. Such a
// report has no error text.
var errReported = errors.New("reported as failed")

// Report passes the result of a request to this agent's selector and to Config.OnReport.
func (c *Catalog) Report(r api.NextReport) error {
	if r.LatencyMS < 0 || r.LatencyMS > 1e9 || math.IsNaN(r.LatencyMS) {
		return api.KindBadRequest.Problem(fmt.Sprintf("latency_ms %g is out of range", r.LatencyMS), "send 0 or more milliseconds, or omit the field")
	}
	service := c.State().Find(r.Service)
	if service == nil {
		return api.KindNoService.Problem(fmt.Sprintf("no host runs a service %.80q", r.Service), "see /v1/services for the known services")
	}
	if len(c.cfg.View().Lookup(r.Name)) == 0 {
		return api.KindNoMember.Problem(fmt.Sprintf("no member is called %.80q", r.Name), "report the name that /v1/next returned")
	}
	var err error
	if !r.OK {
		err = errReported
	}
	// A report without an ID applies to all instances on the host. Ineligible instances need no
	// check here, because the selector ignores reports about peers that it does not have.
	for _, e := range service.OnMember(r.Name) {
		if r.ID != "" && r.ID != e.Service.Key() {
			continue
		}
		sameStatus := func(o *Endpoint) bool { return o.Status() == e.Status() }
		if s := c.Selector(r.Service, sameStatus, selector.RoundRobin); s != nil {
			s.Report(e, err, time.Duration(r.LatencyMS*float64(time.Millisecond)))
		}
		if c.cfg.OnReport != nil && !e.Restarting {
			c.cfg.OnReport(e, r.OK)
		}
	}
	return nil
}

// splitLists returns q with its comma-separated values split.
func (c *Catalog) splitLists(q api.NextQuery) api.NextQuery {
	q.Exclude = c.splitAtCommas(q.Service, q.Exclude, (*Endpoint).matchesRef)
	q.ServiceTags = c.splitAtCommas(q.Service, q.ServiceTags, func(e *Endpoint, tag string) bool { return slices.Contains(e.Service.Tags, tag) })
	return q
}

// splitAtCommas splits the values of a query parameter at commas. Tags and IDs may contain
// commas themselves. So a value is not split if isKnownValue returns true for the whole value and
// some instance of the service.
func (c *Catalog) splitAtCommas(service string, values []string, isKnownValue func(*Endpoint, string) bool) (out []string) {
	for _, v := range values {
		if s := c.State().Find(service); s != nil && strings.Contains(v, ",") &&
			slices.ContainsFunc(s.Endpoints, func(e *Endpoint) bool { return isKnownValue(e, v) }) {
			out = append(out, v)
			continue
		}
		for item := range strings.SplitSeq(v, ",") {
			item = strings.TrimSpace(item)
			if item != "" {
				out = append(out, item)
			}
		}
	}
	return out
}

// excludedIDs returns the selector IDs of the instances that q.Exclude refers to.
func (c *Catalog) excludedIDs(q api.NextQuery) []string {
	service := c.State().Find(q.Service)
	if service == nil {
		return nil
	}
	var out []string
	for _, ref := range q.Exclude {
		name, _, _ := strings.Cut(ref, "/")
		for _, e := range service.OnMember(name) {
			if e.matchesRef(ref) {
				out = append(out, e.id())
			}
		}
	}
	return out
}
