package registry

import (
	"errors"
	"maps"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
)

// overrides contains the tags and drains that operators have set at run time. A drain takes a
// host, a service or one instance out of load balancing. Overrides take precedence over the
// configuration. The registry stores them in the data dir.
type overrides struct {
	Tags      map[string]*string `json:"tags,omitempty"`    // null removes a configured tag
	HostDrain *string            `json:"drained,omitempty"` // the reason, if the whole host is drained

	// InstanceDrains and ServiceDrains hold drain reasons. An entry stays when its service is
	// deregistered.
	InstanceDrains map[string]string `json:"drained_services,omitempty"` // single instances, by key (instance id)
	ServiceDrains  map[string]string `json:"drained_names,omitempty"`    // whole services, by name
	// Undrained lists the instances that were undrained while their service is in ServiceDrains.
	// It maps the instance's key to the service's name.
	Undrained map[string]string `json:"undrained,omitempty"`
}

func (o overrides) clone() overrides {
	o.Tags = maps.Clone(o.Tags)
	o.InstanceDrains = maps.Clone(o.InstanceDrains)
	o.ServiceDrains = maps.Clone(o.ServiceDrains)
	o.Undrained = maps.Clone(o.Undrained)
	return o
}

// drained reports whether an operator has drained s, and why.
func (o overrides) drained(s cluster.Service) (reason string, ok bool) {
	reason, ok = o.InstanceDrains[s.Key()]
	if !ok && o.Undrained[s.Key()] != s.Name {
		reason, ok = o.ServiceDrains[s.Name]
	}
	return reason, ok
}

// mentions reports whether an operator has drained the instance with that key individually, or has
// exempted it from the drain of its service.
func (o overrides) mentions(key string) bool {
	_, drained := o.InstanceDrains[key]
	_, exempted := o.Undrained[key]
	return drained || exempted
}

// applyTags returns a copy of tags with o applied.
func (o overrides) applyTags(tags map[string]string) map[string]string {
	out := maps.Clone(tags)
	if out == nil {
		out = map[string]string{}
	}
	for k, v := range o.Tags {
		if v == nil {
			delete(out, k)
		} else {
			out[k] = *v
		}
	}
	return out
}

// validate returns an error if a drain's reason is not valid for gossip.
func (o overrides) validate() error {
	reasons := slices.AppendSeq(slices.Collect(maps.Values(o.InstanceDrains)), maps.Values(o.ServiceDrains))
	if o.HostDrain != nil {
		reasons = append(reasons, *o.HostDrain)
	}
	for _, reason := range reasons {
		if err := cluster.ValidateReason(reason); err != nil {
			return err
		}
	}
	return nil
}

// Tag returns the value of this host's tag called key, or "".
func (r *Registry) Tag(key string) string {
	h := r.host.Load()
	if v, ok := h.overrides.Tags[key]; ok {
		if v == nil {
			return ""
		}
		return *v
	}
	return h.tags[key]
}

// Tags returns the tags of this host, each with its origin.
func (r *Registry) Tags() api.Tags {
	h := r.host.Load()
	out := api.Tags{Schema: api.SchemaTags, Node: r.cfg.Node, Kept: r.cfg.DataDir != "", Tags: []api.Tag{}}
	keys := slices.AppendSeq(slices.Collect(maps.Keys(h.tags)), maps.Keys(h.overrides.Tags))
	slices.Sort(keys)
	for _, k := range slices.Compact(keys) {
		t := api.Tag{Key: k, Origin: api.OriginConfig}
		if v, ok := h.tags[k]; ok {
			t.Value = &v
			t.Configured = &v
		}
		if v, ok := h.overrides.Tags[k]; ok {
			t.Value = v
			t.Origin = api.OriginRuntime
		}
		out.Tags = append(out.Tags, t)
	}
	return out
}

// ChangeTags sets and unsets tags of this host, and returns once this agent's member
// list shows the change. The changes take precedence over the configuration. A tag that
// is set to its configured value follows the configuration again.
func (r *Registry) ChangeTags(q api.TagsRequest) (api.Tags, error) {
	err := r.applyAndStore(false, func(h *hostState) error {
		o := &h.overrides
		if o.Tags == nil {
			o.Tags = map[string]*string{}
		}
		for k, v := range q.Set {
			if configured, ok := h.tags[k]; ok && configured == v {
				delete(o.Tags, k)
			} else {
				o.Tags[k] = &v
			}
		}
		for _, k := range q.Unset {
			if _, ok := h.tags[k]; ok {
				o.Tags[k] = nil
			} else {
				delete(o.Tags, k)
			}
		}
		return nil
	})
	if err != nil {
		return api.Tags{}, toProblem(err, fixInput)
	}
	r.Sync()
	return r.Tags(), nil
}

// Drain starts or ends a drain. An empty name selects the host. Otherwise name selects
// all instances of the service with that name or, if there is none, the instance with
// that key. Drain returns once this agent's member list shows the change. A drain
// outlives the registration: a service that registers again after a restart stays
// drained, even with another id.
//
// The change takes effect even if it cannot be stored, because a full or broken disk may be
// the reason for the drain. stored reports whether the change survives a restart.
func (r *Registry) Drain(name string, q api.DrainRequest) (stored bool, err error) {
	if err := r.checkUntilReboot(name, q); err != nil {
		return false, err
	}
	if !q.Draining {
		r.recheck(name)
	}
	return r.drain(q, func(h *hostState) error {
		switch named := h.instancesOf(name); {
		case name == "":
			h.drainHost(q, r.cfg.boot)
		case named != nil || h.hasCandidateFor(name):
			h.drainService(name, named, q)
		default:
			if _, was := h.overrides.ServiceDrains[name]; was && !q.Draining { // the service is no longer registered
				h.overrides.clearServiceDrain(name)
				_ = h.drainInstance(name, q)
				return nil
			}
			return h.drainInstance(name, q)
		}
		return nil
	})
}

// recheck probes the unhealthy instances that name selects, as in Drain.
func (r *Registry) recheck(name string) {
	for _, e := range r.host.Load().services {
		if name == "" || name == e.Name || name == e.Key() {
			r.checks.Recheck(e.Key(), checks.Undrained)
		}
	}
}

// IsDrained reports whether an operator has drained s.
func (r *Registry) IsDrained(s Service) bool {
	_, drained := r.host.Load().overrides.drained(s.Service)
	return drained
}

// DrainInstance is like Drain, but selects only the instance with the given key.
func (r *Registry) DrainInstance(key string, q api.DrainRequest) (stored bool, err error) {
	if !q.Draining {
		r.checks.Recheck(key, checks.Undrained)
	}
	return r.drain(q, func(h *hostState) error { return h.drainInstance(key, q) })
}

// drain applies f, the change that q asks for, even if it cannot be stored, and waits until it is
// announced. stored reports whether the change survives a restart.
func (r *Registry) drain(q api.DrainRequest, f func(*hostState) error) (stored bool, err error) {
	defer r.Sync()
	err = r.applyAndStore(true, f)
	if errors.Is(err, errNotStored) {
		r.logger.Warn("failed to store a drain change; retrying, but the change will be lost if the agent restarts first",
			"draining", q.Draining, "err", text.OneLine(err))
		return false, nil
	}
	return r.cfg.DataDir != "" || !q.Draining, toProblem(err, fixInput)
}

// drainService starts or ends the drain of the service called name, which has these instances.
func (h *hostState) drainService(name string, instances []*entry, q api.DrainRequest) {
	o := &h.overrides
	o.clearServiceDrain(name)
	for _, e := range instances {
		delete(o.InstanceDrains, e.Key())
		if !q.Draining {
			h.clearRegisteredDrain(e)
		}
	}
	if q.Draining {
		o.ServiceDrains = withEntry(o.ServiceDrains, name, q.Reason)
	} else if h.find(name) == nil { // also clear the drain of a deregistered instance whose key was name
		delete(o.InstanceDrains, name)
	}
}

// drainInstance starts or ends the drain of the instance with that key. A drain can be ended
// even if the instance is no longer registered.
func (h *hostState) drainInstance(key string, q api.DrainRequest) error {
	e := h.find(key)
	o := &h.overrides
	switch _, was := o.InstanceDrains[key]; {
	case e == nil && (q.Draining || !was):
		return NoServiceProblem(key)
	case q.Draining:
		o.InstanceDrains = withEntry(o.InstanceDrains, key, q.Reason)
		return nil
	case e != nil:
		if _, all := o.ServiceDrains[e.Name]; all { // the other instances stay drained
			o.Undrained = withEntry(o.Undrained, key, e.Name)
		}
		h.clearRegisteredDrain(e)
	}
	delete(o.InstanceDrains, key)
	return nil
}

// clearRegisteredDrain ends a drain that was requested in e's registration, and not by an
// operator.
func (h *hostState) clearRegisteredDrain(e *entry) {
	if s := e.Service; s.Draining {
		s.Draining = false
		s.DrainReason = ""
		h.put(newEntry(s))
	}
}

// clearServiceDrain forgets the drain of all instances of the service called name.
func (o *overrides) clearServiceDrain(name string) {
	delete(o.ServiceDrains, name)
	maps.DeleteFunc(o.Undrained, func(_, service string) bool { return service == name })
}

// withEntry sets key in m and returns m. It allocates the map if m is nil.
func withEntry(m map[string]string, key, value string) map[string]string {
	if m == nil {
		m = map[string]string{}
	}
	m[key] = value
	return m
}
