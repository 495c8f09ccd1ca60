package httpapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/warning"
)

// servicesAPI serves /v1/services: it reads the cluster's service catalog, and registers and
// updates this host's services.
type servicesAPI struct {
	services Services
	registry Registry
	cache    *responseCache

	nameWarnings  func(name string) []api.Warning
	storeWarnings func() []api.Warning
	ownerless     func(name string) []string
	localDetails  func(c access.Caller, name, key string) *api.LocalService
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
			g = a.forCaller(r, filterGroup(g, f))
			if len(g.Instances) > 0 {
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
		case len(g.Instances) == 0 && g.Since == 0:
			// The 404 carries the catalog's index (its version), so that a client can wait for the
			// service to appear.
			return nil, g.Index, a.unknownServiceError(name, !r.query.Has("index"))
		}
		return a.forCaller(r, filterGroup(g, f)), g.Index, nil
	})
}

// forCaller changes the instances of g to what the caller of r may see of them, and returns g.
func (a servicesAPI) forCaller(r *request, g api.ServiceGroup) api.ServiceGroup {
	for n, i := range g.Instances {
		if i.Local != nil && a.localDetails != nil {
			g.Instances[n].Local = a.localDetails(access.CallerOf(r.Context()), g.Name, i.ID)
		}
	}
	return g
}

// waitForService blocks, for at most b.wait, until the named service changes, or any service if
// name is empty.
func (a servicesAPI) waitForService(r *request, b blockingQuery, name string) {
	r.waitForChange(b, func(ctx context.Context, index uint64) error { return a.services.ServicesChanged(ctx, name, index) })
}

// unknownServiceError returns a 404 problem. Suggesting a similar name costs a copy of the whole
// catalog, which is too much for a watch: while its service is absent, every change wakes it.
func (a servicesAPI) unknownServiceError(name string, suggestName bool) error {
	var doc api.Services
	if suggestName {
		doc, _ = a.services.Services()
	}
	names := make([]string, len(doc.Services))
	for i, g := range doc.Services {
		names[i] = g.Name
	}
	return api.KindNoService.Problem(fmt.Sprintf("no host runs a service %q", name), suggest(name, names, "see /v1/services for the services known here"))
}

func (a servicesAPI) register(r *request) (any, error) {
	var req api.Registration
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	ownerless := a.ownerlessInstances(r.name())
	if err := a.registry.Register(r.Context(), r.name(), req); err != nil {
		return nil, err
	}
	doc := a.confirmation()
	if ownerless != nil && a.ownerlessInstances(r.name()) == nil {
		doc.Warnings = append(doc.Warnings, claimWarning(r.name(), ownerless))
	}
	if a.nameWarnings != nil {
		doc.Warnings = append(doc.Warnings, a.nameWarnings(r.name())...)
	}
	return doc, nil
}

func (a servicesAPI) ownerlessInstances(name string) []string {
	if a.ownerless == nil {
		return nil
	}
	return a.ownerless(name)
}

// claimWarning tells a caller that its registration has locked out those who registered instances.
func claimWarning(name string, instances []string) api.Warning {
	return api.Warning{
		Code: warning.ServiceClaimed,
		Text: fmt.Sprintf("the service %q had no owner and now belongs to you, so the application that registered %s over TCP can no longer register or deregister it",
			name, describe.ShortList(instances)),
		Fix: "if it must, deregister your instance, and register it over TCP without the token",
	}
}

// confirmation returns the response to a registration or a deregistration that has taken effect.
func (a servicesAPI) confirmation() api.Registered {
	if a.storeWarnings == nil {
		return api.Registered{}
	}
	return api.Registered{Warnings: a.storeWarnings()}
}

func (a servicesAPI) deregister(r *request) (any, error) {
	if err := r.requireNoBody(); err != nil {
		return nil, err
	}
	if err := a.registry.Deregister(r.Context(), r.name()); err != nil {
		return nil, err
	}
	return a.confirmation(), nil
}

// reportCheck records the result that a service reports for its TTL check.
func (a servicesAPI) reportCheck(r *request) (any, error) {
	var req api.PassRequest
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	return emptyResponse, a.registry.ReportCheck(r.Context(), r.name(), req)
}

// reportLoad records the load that a service reports.
func (a servicesAPI) reportLoad(r *request) (any, error) {
	// Load is a pointer so that a missing field is an error instead of meaning 0.
	var req struct {
		Load *float64 `json:"load"`
	}
	if err := r.decodeBody(&req); err != nil {
		return nil, err
	}
	if req.Load == nil {
		return nil, badRequest(`send {"load":0.7}: 0 is idle, 1 is fully loaded`, `the body has no field "load"`)
	}
	return emptyResponse, a.registry.ReportLoad(r.Context(), r.name(), api.LoadRequest{Load: *req.Load})
}

// changesSince returns the catalog index after which the client wants only the changes. That is the
// value of ?index if ?changes is set. Otherwise it returns 0, which means all instances.
func (q *query) changesSince() uint64 {
	if !q.boolean("changes") {
		return 0
	}
	if !q.Has("index") {
		q.fail(missingIndexFix, "changes requires the index parameter")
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
	if f.eligible && !i.Eligible {
		return false
	}
	return f.matchesTag(i)
}

func (f serviceFilter) matchesTag(i api.ServiceInstance) bool {
	return f.tag == "" || slices.Contains(i.Tags, f.tag)
}

// status returns the status of i for a client that uses only the instances with f's tag.
func (f serviceFilter) status(i api.ServiceInstance) rotation.Status {
	if !f.matchesTag(i) {
		return rotation.Out
	}
	return rotation.OfInstance(i)
}

// filterGroup returns a copy of g with only the instances that f selects, and with nil slices
// and maps replaced by empty ones.
func filterGroup(g api.ServiceGroup, f serviceFilter) api.ServiceGroup {
	instances := make([]api.ServiceInstance, 0, len(g.Instances))
	selected := rotation.Selected(g.Instances, f.status)
	for _, i := range g.Instances {
		i.Eligible = f.status(i) == selected
		if f.matches(i) {
			i.Tags = orEmpty(i.Tags)
			i.Meta = orEmptyMap(i.Meta)
			i.NodeTags = orEmptyMap(i.NodeTags)
			instances = append(instances, i)
		}
	}
	g.Instances = instances
	g.Tags = orEmpty(g.Tags)
	return g
}
