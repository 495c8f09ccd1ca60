package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/base/hint"
	"github.com/peerhq/peer/internal/base/sandbox"
)

// Register adds a service for the caller in ctx, or replaces the one with the same key. A
// service's key is its instance id, or its name if it has no id.
func (r *Registry) Register(ctx context.Context, name string, reg api.Registration) error {
	s := FromAPI(name, reg)
	return r.Update(ctx, s.Key(), func(*Service) (Service, error) { return s, nil })
}

// Update atomically replaces the service with the given key by the result of f, with
// the same validation and authorization as Register. old is the current service, or
// nil. f must keep the key, and must not modify the slices and maps of old.
func (r *Registry) Update(ctx context.Context, key string, f func(old *Service) (Service, error)) error {
	err := toProblem(r.applyAndStore(false, func(h *hostState) error {
		var old *Service
		replaced := h.find(key)
		if replaced != nil {
			old = new(replaced.Service)
		}
		s, err := f(old)
		if err != nil {
			return err
		}
		if errs := s.Validate(r.cfg.SingleHost); errs != nil {
			return errs
		}
		if err := h.register(access.CallerOf(ctx), s); err != nil {
			return err
		}
		return refuseMaskedURL(replaced, s)
	}), fixRegistration)
	if err == nil {
		r.checks.Recheck(key, checks.Registered)
	}
	return err
}

// register adds the validated service s if caller is authorized and the state file has
// room.
func (h *hostState) register(caller access.Caller, s Service) error {
	key := s.Key()
	s.FromConfig = false
	s.Owner = nil
	for _, k := range s.Checks {
		if what := k.OperatorOnlySetting(); what != "" && !caller.IsOperator() {
			return api.KindNotAllowed.Problem("only operators may register a check with "+what,
				"put the service into the agent's configuration, or register it as an operator; or "+access.TokenFix)
		}
	}
	h.removeLeftovers(s.Name, key)
	switch old := h.find(key); {
	case old == nil:
		// The API looks up an argument as an instance id first, and then as a service name. So one
		// user's instance id must not equal another user's service name: lookups of that name
		// would find the wrong service.
		if other := h.find(s.Name); other != nil && other.Name != s.Name && !reflect.DeepEqual(h.owner(other.Name, other.Owner), ownerOf(caller)) {
			return api.KindServiceID.Problem(fmt.Sprintf("the name %q is already the id of the service %q on this host",
				text.Clip(s.Name), text.Clip(other.Name)),
				"choose a different name, or change the id of the existing service")
		}
		if named := h.instancesOf(key); named != nil {
			if err := h.authorizeNewInstance(caller, key, h.owner(key, named[0].Owner)); err != nil {
				return err
			}
		}
	case old.Name != s.Name:
		return api.KindServiceID.Problem(fmt.Sprintf("the id %q belongs to the service %q on this host", text.Clip(key), text.Clip(old.Name)),
			"choose another id with `peer services register NAME --id ID`, or with \"id\" in the request body")
	case old.FromConfig && s.hold != nil:
		return api.KindServiceFixed.Problem(fmt.Sprintf("the id %q is defined in the agent's configuration", text.Clip(key)),
			"announce this instance with another id, or remove the configured one and run `peer reload`")
	case old.FromConfig:
		return configuredServiceProblem(key)
	case old.isStored() && s.hold != nil:
		return api.KindServiceID.Problem(fmt.Sprintf("the id %q belongs to a registration that is not tied to a process", text.Clip(key)),
			"announce this instance with another id, or run "+hint.Command("peer services deregister %s", key)+" first")
	case old.isHeld() && s.hold == nil:
		return heldServiceProblem(key, "register this instance with another id, or stop that process first")
	default:
		s.Owner = old.Owner // an operator's change does not change the owner
	}
	s.Owner = cmp.Or(h.owner(s.Name, s.Owner), ownerOf(caller))
	if err := h.authorizeNewInstance(caller, s.Name, s.Owner); err != nil {
		return err
	}
	before := h.userQuotaUsage()
	added := newEntry(s)
	h.put(added)
	h.evictAbandoned(added)
	if err := h.checkUserQuota(caller, before, "deregister some services, or register this one as an operator"); err != nil {
		return err
	}
	if n := h.storedSize(); n > maxRegisteredBytes {
		return fmt.Errorf("this host's registrations would take %d bytes, but the limit is %d: use fewer or shorter checks", n, maxRegisteredBytes)
	}
	return nil
}

// Deregister removes a service that was registered while the agent runs. name is its key,
// or the name of a service of which this host has one instance, or only abandoned ones.
func (r *Registry) Deregister(ctx context.Context, name string) error {
	caller := access.CallerOf(ctx)
	return toProblem(r.applyAndStore(false, func(h *hostState) error {
		key, err := h.resolveKey(name)
		if err == nil {
			return h.deregister(caller, key)
		}
		instances := h.instancesOf(name)
		if slices.ContainsFunc(instances, func(e *entry) bool { return !e.isAbandoned() }) {
			return err
		}
		for _, e := range instances {
			if err := h.deregister(caller, e.Key()); err != nil {
				return err
			}
		}
		return nil
	}), fixInput)
}

func (h *hostState) deregister(caller access.Caller, key string) error {
	old := h.find(key)
	switch {
	case old == nil:
		return NoServiceProblem(key)
	case old.FromConfig:
		return configuredServiceProblem(key)
	case old.isHeld(): // its client would register it again at once
		return heldServiceProblem(key, "stop that process, or take the instance out of rotation with "+hint.Command("peer drain --service %v", key))
	}
	h.remove(old)
	return authorize(caller, old.Name, h.owner(old.Name, old.Owner))
}

// maxOutput is the maximum length of a TTL report's output, in bytes.
const maxOutput = 500

// ReportCheck records a health report (passing, warning or critical) for a service's TTL checks.
// name is the service's key, or its name if this host runs one instance of it.
func (r *Registry) ReportCheck(ctx context.Context, name string, p api.PassRequest) error {
	return r.ReportCheckAt(ctx, name, -1, p)
}

// ReportCheckAt is like ReportCheck, but updates only the check with index i, or all checks if i
// is -1.
func (r *Registry) ReportCheckAt(_ context.Context, name string, i int, p api.PassRequest) error {
	p.Health = cmp.Or(p.Health, checks.Passing)
	if !isHealth(string(p.Health)) {
		return api.KindBadRequest.Problem(fmt.Sprintf("unknown health %q", text.Clip(string(p.Health))), "want passing, warning or critical")
	}
	key, err := r.resolveExisting(name)
	if err != nil {
		return err
	}
	clipped := p.Output[:min(len(p.Output), maxOutput)]
	output := text.CollapseSpace(clipped)
	if r.checks.ReportOne(key, i, string(p.Health), output) != nil {
		return api.KindNotTTL.Problem(fmt.Sprintf("the service %q has no ttl check", text.Clip(name)),
			"register it with a ttl if it should report its health itself")
	}
	return nil
}

func isHealth(s string) bool {
	return s == checks.Passing || s == checks.Warning || s == checks.Critical
}

// ReportLoad records a service's load report: 0 is idle, 1 is fully loaded. name is a key or a
// name, as in ReportCheck. Gossip carries the load to all members within seconds.
func (r *Registry) ReportLoad(_ context.Context, name string, q api.LoadRequest) error {
	key, err := r.resolveExisting(name)
	if err != nil {
		return err
	}
	r.Sync()
	switch err := r.announcer.cluster.SetLoad(key, q.Load); {
	case errors.Is(err, cluster.ErrLoad):
		return api.KindBadRequest.Problem(fmt.Sprintf("invalid load %g", q.Load), err.Error())
	case err != nil: // the service is not announced
		return NoServiceProblem(name)
	}
	return nil
}

// resolveExisting is like resolveKey, but returns an error unless the key belongs to a
// registered service, or to a health-checked instance that an election candidate announces.
func (r *Registry) resolveExisting(name string) (string, error) {
	h := r.host.Load()
	key, err := h.resolveKey(h.resolveDefaultID(name))
	if err == nil && r.LocalDetails(key) == nil {
		err = NoServiceProblem(name)
	}
	return key, err
}

// resolveKey returns the key of the service that name refers to. name is either a key,
// or the name of a service of which this host runs one instance. An unknown name is
// returned unchanged.
func (h *hostState) resolveKey(name string) (string, error) {
	if h.find(name) != nil {
		return name, nil
	}
	var keys []string
	for _, e := range h.instancesOf(name) {
		keys = append(keys, e.Key())
	}
	if len(keys) > 1 {
		return "", api.KindServiceID.Problem(fmt.Sprintf("this host runs %d instances of the service %q", len(keys), text.Clip(name)),
			"name one by its id: "+text.Clip(strings.Join(keys, ", ")))
	}
	return append(keys, name)[0], nil
}

// NoServiceProblem returns the error for a name or key that matches no service of this host.
func NoServiceProblem(name string) error {
	return api.KindNoService.Problem(fmt.Sprintf("no service %q is registered on this host", text.Clip(name)),
		"see `peer services --local` for this host's services; to change a service on another host, use that host's agent")
}

func configuredServiceProblem(key string) error {
	return api.KindServiceFixed.Problem(fmt.Sprintf("the service %q is defined in the agent's configuration", text.Clip(key)),
		"change it there and run `peer reload`, or drain it")
}

// fixInput is the suggested fix for invalid input, where the error itself names the
// cause.
const fixInput = "correct that and try again; nothing was changed"

// fixRegistration is the suggested fix for an invalid registration.
const fixRegistration = "correct the registration and try again; nothing was registered"

// toProblem converts the error of a change to an *api.Problem, and nil to nil. fix is
// the suggested fix if the error is about invalid input.
func toProblem(err error, fix string) error {
	switch _, is := errors.AsType[*api.Problem](err); {
	case err == nil, is:
		return err
	case errors.Is(err, errNotStored):
		fix = cmp.Or(sandbox.WriteHint(err), "check the free space and permissions of the agent's data dir")
		return api.KindNotKept.Problem(text.OneLine(err), fix+"; nothing was changed")
	}
	return api.KindBadRequest.Problem(text.OneLine(err), fix)
}
