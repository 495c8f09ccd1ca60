package catalog

import (
	"context"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/agent/internal/text"
)

// Services returns the services of the whole cluster, sorted by name. It fails while the agent's
// view of the cluster is incomplete.
func (c *Catalog) Services() (api.Services, error) {
	if err := c.cfg.CheckSettled(); err != nil {
		return api.Services{}, err
	}
	return c.KnownServices(), nil
}

// KnownServices is like Services, but also answers while the agent's view of the cluster may be
// incomplete, as before it has joined.
func (c *Catalog) KnownServices() api.Services {
	s := c.State()
	out := api.Services{Schema: api.SchemaServices, SeenBy: c.cfg.Name, Index: s.Index, AsOf: c.cfg.Now().UTC(), Services: []api.ServiceGroup{}}
	for _, service := range s.Services {
		out.Services = append(out.Services, c.apiGroup(service))
	}
	return out
}

// Service returns the service called name. since is 0, or the Index of an earlier result. If the
// changes after that index are still known, the result is a delta: it has only the instances on the
// members that have changed. For a service that runs nowhere, the result has no instances, and
// its Index is that of the whole catalog.
func (c *Catalog) Service(name string, since uint64) (api.ServiceGroup, error) {
	if err := c.cfg.CheckSettled(); err != nil {
		return api.ServiceGroup{}, err
	}
	s := c.State()
	service := s.Find(name)
	if service == nil {
		return api.ServiceGroup{Name: name, Index: s.Index}, nil
	}
	nodes, known := service.ChangedSince(since) // nodes are the names of the changed members
	// Whether a damped or slow instance is eligible depends on the others, so it is never left out.
	if since == 0 || !known || len(nodes) == 0 || service.anyFallback {
		return c.apiGroup(service), nil
	}
	group := api.ServiceGroup{Name: service.Name, Index: service.Index, Tags: service.Tags(), Eligible: service.EligibleCount(), Since: since, Nodes: nodes}
	for _, node := range nodes {
		for _, e := range service.OnMember(node) {
			group.Instances = append(group.Instances, c.apiInstance(e, rotation.In))
		}
	}
	return group, nil
}

// apiGroup converts a service with all its instances to its API form.
func (c *Catalog) apiGroup(service *Service) api.ServiceGroup {
	group := api.ServiceGroup{Name: service.Name, Index: service.Index, Tags: service.Tags(), Instances: make([]api.ServiceInstance, 0, len(service.Endpoints))}
	selected := service.selected(matchesAll)
	for _, e := range service.Endpoints {
		instance := c.apiInstance(e, selected)
		if instance.Eligible {
			group.Eligible++
		}
		group.Instances = append(group.Instances, instance)
	}
	return group
}

// Tags returns the tags that any instance of s has, sorted.
func (s *Service) Tags() []string {
	out := []string{}
	for _, e := range s.Endpoints {
		out = append(out, e.Service.Tags...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// apiInstance converts an endpoint to its API form. selected is the status of the eligible instances.
func (c *Catalog) apiInstance(e *Endpoint, selected rotation.Status) api.ServiceInstance {
	status := e.Status()
	out := api.ServiceInstance{
		ID: e.Service.Key(), Node: e.Member.Name, Addr: e.Addr(), Port: e.Port(),
		Tags: e.Service.Tags, Weight: e.Weight(), Health: api.ServiceHealth(e.Service.Health),
		HealthCause: e.Service.HealthCause,
		Meta:        e.Service.Meta, State: api.State(e.Member.State), Eligible: status == selected,
		Damped: status == rotation.Damped || status == rotation.Restarting, Slow: status == rotation.Slow,
		AgentRestarting: e.Restarting, NodeTags: e.Member.Tags, RTTMS: text.Millis(e.Member.RTT()), Self: e.Member.Self,
	}
	out.Draining, out.DrainReason = e.Draining()
	// An instance that an elected leader or shard owner registered reports the number of shards.
	if candidate, ok := election.CandidateOf(&e.Member, &e.Service); ok {
		out.Shards = max(candidate.Shards, 1) // an election without shards counts as one shard
	}
	if load, ok := e.Load(); ok {
		out.Load = &load
	}
	if out.Self {
		out.Local = c.cfg.LocalService(e.Service.Key())
	}
	return out
}

// ServicesChanged blocks until the service called name changes, or any service if name is
// empty. index is the version that the caller has: the Index of its last result.
func (c *Catalog) ServicesChanged(ctx context.Context, name string, index uint64) error {
	for {
		s := c.State()
		if s.ChangeIndex(name) != index {
			return nil
		}
		if err := c.waitUntilOutdated(ctx, s); err != nil {
			return err
		}
	}
}

// waitUntilOutdated blocks until there is a newer View than that of s, or a grace period expires.
func (c *Catalog) waitUntilOutdated(ctx context.Context, s *State) error {
	if s.expires.IsZero() {
		return c.cfg.WaitForChange(ctx, s.view.Index)
	}
	untilExpiry, cancel := context.WithDeadline(ctx, s.expires)
	defer cancel()
	err := c.cfg.WaitForChange(untilExpiry, s.view.Index)
	if !time.Now().Before(s.expires) {
		return nil
	}
	return err
}
