package registry

import (
	"errors"
	"maps"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// overrides has what operators have changed on the running agent. It takes precedence
// over the configuration. The registry stores it in the data dir.
type overrides struct {
	Tags    map[string]*string `json:"tags,omitempty"`    // null removes a configured tag
	Drained *string            `json:"drained,omitempty"` // the reason, if the whole host is drained

	// The reasons of drains, also of what is not registered now.
	Drains map[string]string `json:"drained_services,omitempty"` // of one instance, by its key
	ByName map[string]string `json:"drained_names,omitempty"`    // of all instances of a service, by its name
	// Except has the instances that were put back while their service is in ByName: the
	// name by the key.
	Except map[string]string `json:"undrained,omitempty"`
}

func (o overrides) clone() overrides {
	o.Tags, o.Drains = maps.Clone(o.Tags), maps.Clone(o.Drains)
	o.ByName, o.Except = maps.Clone(o.ByName), maps.Clone(o.Except)
	return o
}

// drained reports whether an operator has drained s, and why.
func (o overrides) drained(s cluster.Service) (reason string, ok bool) {
	if reason, ok = o.Drains[s.Key()]; !ok && o.Except[s.Key()] != s.Name {
		reason, ok = o.ByName[s.Name]
	}
	return reason, ok
}

// apply returns a copy of tags with o applied.
func (o overrides) apply(tags map[string]string) map[string]string {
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

// validate returns an error if the reason of a drain cannot be announced.
func (o overrides) validate() error {
	reasons := slices.AppendSeq(slices.Collect(maps.Values(o.Drains)), maps.Values(o.ByName))
	if o.Drained != nil {
		reasons = append(reasons, *o.Drained)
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

// ChangeTags sets and unsets tags of this host and returns when this agent's members show
// it. The changes take precedence over the configuration. A tag that is set to its
// configured value follows the configuration again.
func (r *Registry) ChangeTags(q api.TagsRequest) (api.Tags, error) {
	err := r.applyAndStore(false, func(h *host) error {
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

// Drain starts or ends a drain: of the host if name is empty, else of all instances of the
// service called name, else of the instance with that key. It returns when this agent's members
// show it. A drain outlives the registration: a service that registers itself again when it
// starts stays drained, also with another id.
//
// The change takes effect even if it cannot be stored, because a full or broken disk may be
// the reason for the drain. stored reports whether the change survives a restart.
func (r *Registry) Drain(name string, q api.DrainRequest) (stored bool, err error) {
	return r.drain(q, func(h *host) error {
		switch named := h.instancesOf(name); {
		case name == "" && q.Draining:
			h.overrides.Drained = &q.Reason
		case name == "":
			h.overrides.Drained = nil
		case named != nil || h.hasCandidateFor(name):
			h.drainService(name, named, q)
		default:
			if _, was := h.overrides.ByName[name]; was && !q.Draining { // nothing has that name now
				h.overrides.clearServiceDrain(name)
				_ = h.drainInstance(name, q)
				return nil
			}
			return h.drainInstance(name, q)
		}
		return nil
	})
}

// Drained reports whether an operator has drained s.
func (r *Registry) Drained(s Service) bool {
	_, drained := r.host.Load().overrides.drained(s.Service)
	return drained
}

// DrainInstance is Drain for the instance with that key alone.
func (r *Registry) DrainInstance(key string, q api.DrainRequest) (stored bool, err error) {
	return r.drain(q, func(h *host) error { return h.drainInstance(key, q) })
}

func (r *Registry) drain(q api.DrainRequest, f func(*host) error) (stored bool, err error) {
	defer r.Sync()
	if err = r.applyAndStore(true, f); errors.Is(err, errNotStored) {
		r.logger.Warn("this change of a drain is not stored yet: it is lost if the agent restarts now", "draining", q.Draining, "err", text.OneLine(err))
		return false, nil
	}
	return r.cfg.DataDir != "" || !q.Draining, toProblem(err, fixInput)
}

// drainService starts or ends the drain of the service called name, which has these instances.
func (h *host) drainService(name string, instances []*entry, q api.DrainRequest) {
	o := &h.overrides
	o.clearServiceDrain(name)
	for _, e := range instances {
		delete(o.Drains, e.Key())
		if !q.Draining {
			h.endOwnDrain(e)
		}
	}
	if q.Draining {
		o.ByName = withEntry(o.ByName, name, q.Reason)
	} else if h.find(name) == nil { // an instance that is gone had the name as its key
		delete(o.Drains, name)
	}
}

// drainInstance starts or ends the drain of the instance with that key. It can be ended while
// nothing is registered with that key.
func (h *host) drainInstance(key string, q api.DrainRequest) error {
	e := h.find(key)
	o := &h.overrides
	switch _, was := o.Drains[key]; {
	case e == nil && (q.Draining || !was):
		return NoService(key)
	case q.Draining:
		o.Drains = withEntry(o.Drains, key, q.Reason)
		return nil
	case e != nil:
		if _, all := o.ByName[e.Name]; all { // the other instances stay drained
			o.Except = withEntry(o.Except, key, e.Name)
		}
		h.endOwnDrain(e)
	}
	delete(o.Drains, key)
	return nil
}

// endOwnDrain ends the drain with which e was registered.
func (h *host) endOwnDrain(e *entry) {
	if s := e.Service; s.Draining {
		s.Draining = false
		s.DrainReason = ""
		h.put(newEntry(s))
	}
}

// clearServiceDrain forgets the drain of all instances of the service called name.
func (o *overrides) clearServiceDrain(name string) {
	delete(o.ByName, name)
	maps.DeleteFunc(o.Except, func(_, service string) bool { return service == name })
}

// withEntry sets key in m, which may be nil.
func withEntry(m map[string]string, key, value string) map[string]string {
	if m == nil {
		m = map[string]string{}
	}
	m[key] = value
	return m
}
