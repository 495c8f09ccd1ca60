package agent

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/checks"
	"github.com/peerhq/peer/agent/internal/httpapi"
)

// Register adds a service of this host, or replaces the one with the same id, and returns
// when this agent's members show it. The error is an *api.Problem; nothing is changed
// then.
func (a served) Register(ctx context.Context, name string, r api.Registration) error {
	s, err := registered(name, r)
	if err != nil {
		return badService(err)
	}
	caller := httpapi.CallerOf(ctx)
	key := s.announced.Key()
	return a.register(ctx, key, func(h *host) error {
		old, known := h.services[key]
		switch {
		case known && old.announced.Name != name:
			return &takenError{old.announced.Name}
		case known && old.fixed:
			return errFixed
		}
		// Routes take an id before a name, so one user's id must not be another's name.
		if other, is := h.services[name]; !known && is && other.announced.Name != name && !reflect.DeepEqual(h.owner(other), ownerOf(caller)) {
			return &shadowedError{name, other.announced.Name}
		}
		if named := h.keys(key); !known && named != nil {
			if err := admit(caller, key, h.owner(h.services[named[0]])); err != nil {
				return err
			}
		}
		s.owner = old.owner
		if s.owner = h.owner(s); s.owner == nil { // an operator's change does not change the owner
			s.owner = ownerOf(caller)
		}
		before := h.usersShare()
		h.services[key] = s
		if err := admit(caller, name, s.owner); err != nil {
			return err
		}
		if !caller.Operates() && h.usersShare() > max(before, 1) {
			return errUsersShare
		}
		return h.kept().room()
	})
}

// Deregister removes a service that was registered while the agent runs. name is its id,
// or the name of a service of which this host runs one instance.
func (a served) Deregister(ctx context.Context, name string) error {
	key, err := a.registry.key(name)
	if err != nil {
		return serviceProblem(name, err)
	}
	caller := httpapi.CallerOf(ctx)
	return a.register(ctx, key, func(h *host) error {
		old, known := h.services[key]
		switch {
		case !known:
			return errNoService
		case old.fixed:
			return errFixed
		}
		delete(h.services, key)
		return admit(caller, old.announced.Name, h.owner(old))
	})
}

func (a *Agent) register(ctx context.Context, key string, f func(*host) error) error {
	if err := a.registry.change(false, f); err != nil {
		return serviceProblem(key, err)
	}
	a.show(ctx)
	return nil
}

// takenError says that another service of this host has the id.
type takenError struct{ by string }

func (e *takenError) Error() string { return "the id is that of the service " + e.by }

// shadowedError says that the name of a new service is the id of another user's service.
type shadowedError struct{ name, by string }

func (e *shadowedError) Error() string {
	return fmt.Sprintf("the name %q is the id of the service %q of this host", clip(e.name), clip(e.by))
}

// Pass sets the health that a service with a TTL check reports. name is as in Deregister.
// It returns when this agent's members show it.
func (a served) Pass(ctx context.Context, name string, p api.PassRequest) error {
	switch p.Health {
	case "":
		p.Health = checks.Passing
	case checks.Passing, checks.Warning, checks.Critical:
	default:
		return api.NewProblem(http.StatusBadRequest, api.KindBadRequest, fmt.Sprintf("health %q", clip(string(p.Health))), "want passing, warning or critical")
	}
	if len(p.Output) > 500 {
		p.Output = p.Output[:500]
	}
	key, err := a.registry.key(name)
	if err != nil {
		return serviceProblem(name, err)
	}
	err = a.registry.checks.Pass(key, string(p.Health), oneLine(errors.New(p.Output)))
	if errors.Is(err, checks.ErrUnknown) && a.registry.local(key) != nil {
		err = checks.ErrNotTTL // the service has no checks
	}
	if err != nil {
		return serviceProblem(name, err)
	}
	a.show(ctx)
	return nil
}

// show announces changes of this host and waits until this agent's own View has them.
func (a *Agent) show(ctx context.Context) {
	a.announcer.changed()
	// A time-out is not an error: the change is made.
	if err := a.announcer.shown(ctx); err != nil {
		a.logger.Debug("show what is announced", "err", err)
	}
}

func badService(err error) error {
	return api.NewProblem(http.StatusBadRequest, api.KindBadRequest, oneLine(err), "see /openapi.json for the shape; nothing was registered")
}

func serviceProblem(name string, err error) error {
	name = clip(name)
	var owned *ownedError
	var taken *takenError
	var shadowed *shadowedError
	var many *manyError
	switch {
	case errors.As(err, &shadowed):
		return api.NewProblem(http.StatusConflict, api.KindServiceID, shadowed.Error(), "give that service another id, or this one another name")
	case errors.As(err, &taken):
		return api.NewProblem(http.StatusConflict, api.KindServiceID, fmt.Sprintf("the id %q belongs to the service %q of this host", name, clip(taken.by)),
			"give this one another id: `peer services register NAME --id ID`, or id in the body")
	case errors.As(err, &many):
		return api.NewProblem(http.StatusConflict, api.KindServiceID, fmt.Sprintf("this host runs %d instances of the service %q", len(many.keys), name),
			"name one by its id: "+clip(strings.Join(many.keys, ", ")))
	case errors.As(err, &owned):
		return owned.problem()
	case errors.Is(err, errUsersShare):
		return api.NewProblem(http.StatusForbidden, api.KindNotAllowed, err.Error(), "deregister some, or register this one as an operator")
	case errors.Is(err, errNoService), errors.Is(err, checks.ErrUnknown):
		return api.NewProblem(http.StatusNotFound, api.KindNoService, fmt.Sprintf("no service %q is registered on this host", name),
			"see `peer services --local` for those of this host; another host's are changed by its own agent")
	case errors.Is(err, errFixed):
		return api.NewProblem(http.StatusConflict, api.KindServiceFixed, fmt.Sprintf("the service %q is defined in the agent's configuration", name),
			"change it there and run `peer reload`, or drain it")
	case errors.Is(err, checks.ErrNotTTL):
		return api.NewProblem(http.StatusConflict, api.KindNotTTL, fmt.Sprintf("the service %q is not checked by ttl", name),
			"register it with a ttl if it should report its health itself")
	case errors.Is(err, errNotKept):
		return api.NewProblem(http.StatusInternalServerError, api.KindNotKept, oneLine(err),
			"check the disk of the agent's data dir: free space, permissions; nothing was changed")
	}
	return badService(err)
}
