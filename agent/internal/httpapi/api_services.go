package httpapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// servicesAPI reads the services of the cluster, and changes those of this host.
type servicesAPI struct {
	services Services
	registry Registry
	cache    *responseCache
	warnings func(name string) []api.Warning
}

func (a servicesAPI) list(r *request) (any, error) {
	f := r.query.serviceFilter()
	b := r.query.blocking()
	if r.query.err != nil {
		return nil, r.query.err
	}
	a.waitForService(r, b, "")
	return a.cache.respond(r, func() (any, uint64, error) {
		doc, err := a.services.Services()
		if err != nil {
			return nil, 0, err
		}
		groups := make([]api.ServiceGroup, 0, len(doc.Services))
		for _, g := range doc.Services {
			if g = filterGroup(g, f); len(g.Instances) > 0 {
				groups = append(groups, g)
			}
		}
		doc.Services = groups
		return doc, doc.Index, nil
	})
}

func (a servicesAPI) get(r *request) (any, error) {
	name := r.name()
	f := r.query.serviceFilter()
	since := r.query.changesSince()
	b := r.query.blocking()
	if r.query.err != nil {
		return nil, r.query.err
	}
	a.waitForService(r, b, name)
	return a.cache.respond(r, func() (any, uint64, error) {
		g, err := a.services.Service(name, since)
		switch {
		case err != nil:
			return nil, 0, err
		case len(g.Instances) == 0 && g.Since == 0: // has an index, so that a client can wait for the service
			return nil, g.Index, a.unknownServiceError(name)
		}
		return filterGroup(g, f), g.Index, nil
	})
}

// waitForService waits as b asks until the service called name, or any if it is empty, has changed.
func (a servicesAPI) waitForService(r *request, b blockingQuery, name string) {
	r.waitForChange(b, func(ctx context.Context, index uint64) error { return a.services.ServicesChanged(ctx, name, index) })
}

func (a servicesAPI) unknownServiceError(name string) error {
	doc, _ := a.services.Services()
	names := make([]string, len(doc.Services))
	for i, g := range doc.Services {
		names[i] = g.Name
	}
	return api.KindNoService.Problem(fmt.Sprintf("no host runs a service %q", name), suggest(name, names, "see /v1/services for those that are known here"))
}

func (a servicesAPI) register(r *request) (any, error) {
	var req api.Registration
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if err := a.registry.Register(r.Context(), r.name(), req); err != nil || a.warnings == nil {
		return emptyResponse, err
	}
	return api.Registered{Warnings: a.warnings(r.name())}, nil
}

func (a servicesAPI) deregister(r *request) (any, error) {
	if err := r.requireNoBody(); err != nil {
		return nil, err
	}
	return emptyResponse, a.registry.Deregister(r.Context(), r.name())
}

func (a servicesAPI) pass(r *request) (any, error) {
	var req api.PassRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	return emptyResponse, a.registry.Pass(r.Context(), r.name(), req)
}

func (a servicesAPI) load(r *request) (any, error) {
	// A body without load must not mean 0.
	var req struct {
		Load *float64 `json:"load"`
	}
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.Load == nil {
		return nil, badRequest(`send {"load":0.7}: 0 is idle, 1 is as much as the service can do`, "the body does not say the load")
	}
	return emptyResponse, a.registry.Load(r.Context(), r.name(), api.LoadRequest{Load: *req.Load})
}

// changesSince returns the index since which the client wants changes only, or 0 if it
// wants everything.
func (q *query) changesSince() uint64 {
	if !q.boolean("changes") {
		return 0
	}
	if !q.Has("index") {
		q.fail(missingIndexFix, "changes is given without index")
	}
	return q.number("index", 0)
}

// A serviceFilter selects instances. The zero filter selects all.
type serviceFilter struct {
	eligible bool
	tag      string
}

func (q *query) serviceFilter() serviceFilter {
	return serviceFilter{q.boolean("eligible"), q.single("service_tag")}
}

func (f serviceFilter) matches(i api.ServiceInstance) bool {
	return (!f.eligible || i.Eligible) && (f.tag == "" || slices.Contains(i.Tags, f.tag))
}

// filterGroup returns a copy of g with the instances that f selects.
func filterGroup(g api.ServiceGroup, f serviceFilter) api.ServiceGroup {
	instances := make([]api.ServiceInstance, 0, len(g.Instances))
	for _, i := range g.Instances {
		if f.matches(i) {
			i.Tags, i.Meta, i.NodeTags = orEmpty(i.Tags), orEmptyMap(i.Meta), orEmptyMap(i.NodeTags)
			instances = append(instances, i)
		}
	}
	g.Instances, g.Tags = instances, orEmpty(g.Tags)
	return g
}
