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
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/selector"
)

// Served counts the calls of Next that returned a peer (OK) and that found none (None).
type Served struct{ OK, None atomic.Uint64 }

// Served returns the counters of Next.
func (c *Catalog) Served() *Served { return &c.served }

// Next selects up to q.Count different peers: the load balancer's pick, followed by others in
// failover order. If no peer is live or matches q, the error is an *api.Problem. With q.Explain
// it describes the choice without advancing the rotation.
func (c *Catalog) Next(q api.NextQuery) (api.Next, error) {
	if err := c.cfg.Settled(); err != nil {
		return api.Next{}, err
	}
	q.Exclude = c.splitValues(q.Service, q.Exclude, (*Endpoint).matchesName)
	q.ServiceTags = c.splitValues(q.Service, q.ServiceTags, func(e *Endpoint, tag string) bool { return slices.Contains(e.Service.Tags, tag) })
	byKey := q.Policy == "" && q.Key != "" && !q.Explain
	if byKey && election.Sharded(c.State().view, q.Service) {
		q.Policy = api.PolicyOwner
	}
	if q.Policy == api.PolicyOwner {
		return c.owner(q)
	}
	policy := selector.RoundRobin
	if q.Policy != "" {
		p, err := selector.ParsePolicy(string(q.Policy))
		if err != nil {
			return api.Next{}, api.KindBadRequest.Problem(fmt.Sprintf("%v, %s", err, api.PolicyOwner), "name one of these, or none for round_robin")
		}
		policy = p
	}
	if q.Key != "" && q.Policy == "" {
		policy = selector.ByKey
	}
	if len(q.ServiceTags) > 0 && q.Service == "" {
		return api.Next{}, api.KindBadRequest.Problem("service_tag without service", "name the service, or ask by tag=KEY:VALUE for tags of members")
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
			out.Peers = append(out.Peers, nextPeer(e, tier))
			if len(out.Peers) == count {
				break
			}
		}
	}
	if len(out.Peers) == 0 {
		c.served.None.Add(1)
		return api.Next{}, c.noPeersError(q)
	}
	c.served.OK.Add(1)
	return out, nil
}

// selectorFor returns the selector for the instances that match the filters of q, or nil if no
// member runs the service.
func (c *Catalog) selectorFor(q api.NextQuery, policy selector.Policy) *selector.Selector[*Endpoint] {
	s := c.Turns(q.Service, policy == selector.Nearest)
	if s == nil {
		return nil
	}
	if policy == selector.LeastLoaded || policy == selector.Fastest {
		c.refreshLoads(q.Service)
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

func nextPeer(e *Endpoint, tier selector.Tier) api.NextPeer {
	return api.NextPeer{
		Name: e.Member.Name, Addr: e.Addr(), Service: e.Service.Name, ID: e.Service.Key(), Port: e.Port(),
		Tags: e.Member.Tags, RTTMS: text.Millis(e.Member.RTT()), Tier: api.Tier(tier.String()),
	}
}

// explain fills out with the state of every candidate: first the instances in rotation, in the
// order in which they would be selected, then the other instances and members.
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
			x := e.standing(st.Rank, st.Why)
			x.Share = st.Share
			x.Strikes = st.Strikes
			x.LatencyMS = text.Millis(st.Latency)
			if st.Rank >= 0 {
				x.Tier = api.Tier(st.Tier.String())
				if len(out.Peers) < count {
					out.Peers = append(out.Peers, nextPeer(e, st.Tier))
				}
			}
			out.Explain = append(out.Explain, x)
		}
	}
	for _, m := range c.cfg.View().Members {
		host := &Endpoint{Member: m}
		endpoints := []*Endpoint{}
		for _, x := range m.Services {
			if x.Name == q.Service {
				endpoints = append(endpoints, &Endpoint{m, x})
			}
		}
		switch {
		case q.Service == "":
			endpoints = append(endpoints, host)
		case len(endpoints) == 0:
			why := strings.TrimSuffix("it does not run "+q.Service+"; "+host.Why(), "; ")
			out.Explain = append(out.Explain, host.standing(-1, why))
		}
		for _, e := range endpoints {
			if !seen[key{m.Instance, e.id()}] {
				out.Explain = append(out.Explain, e.standing(-1, e.Why()))
			}
		}
	}
}

func (e *Endpoint) standing(rank int, why string) api.Standing {
	return api.Standing{Name: e.Member.Name, ID: e.Service.Key(), Addr: e.Addr(), Port: e.Port(), Rank: rank, Why: why}
}

// errReported is a failure that was reported over HTTP.
var errReported = errors.New("reported as failed")

// Report passes the result of a request to this agent's selector and to Config.OnReport.
func (c *Catalog) Report(r api.NextReport) error {
	if r.LatencyMS < 0 || r.LatencyMS > 1e9 || math.IsNaN(r.LatencyMS) {
		return api.KindBadRequest.Problem(fmt.Sprintf("latency_ms %g", r.LatencyMS), "want milliseconds from 0 up, or leave it out")
	}
	s := c.Turns(r.Service, false)
	if s == nil {
		return api.KindNoService.Problem(fmt.Sprintf("no host runs a service %.80q", r.Service), "see /v1/services for those that are known here")
	}
	if len(c.cfg.View().Lookup(r.Name)) == 0 {
		return api.KindNoMember.Problem(fmt.Sprintf("no member is called %.80q", r.Name), "report the name that /v1/next gave")
	}
	var err error
	if !r.OK {
		err = errReported
	}
	// The selector ignores reports about a peer that is out of rotation. A report without an ID
	// applies to all instances on the host.
	if service := c.State().Find(r.Service); service != nil {
		for _, e := range service.On(r.Name) {
			if r.ID == "" || r.ID == e.Service.Key() {
				s.Report(e, err, time.Duration(r.LatencyMS*float64(time.Millisecond)))
				if c.cfg.OnReport != nil {
					c.cfg.OnReport(e, r.OK)
				}
			}
		}
	}
	return nil
}

// splitValues splits the values of a query parameter at commas. Tags and IDs may contain
// commas, so a value stays whole if has reports it for an instance of the service.
func (c *Catalog) splitValues(service string, values []string, has func(*Endpoint, string) bool) (out []string) {
	for _, v := range values {
		if s := c.State().Find(service); s != nil && strings.Contains(v, ",") && slices.ContainsFunc(s.Endpoints, func(e *Endpoint) bool { return has(e, v) }) {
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
		for _, e := range service.On(name) {
			if e.matchesName(ref) {
				out = append(out, e.id())
			}
		}
	}
	return out
}
