package registry

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/checks"
	"github.com/peerhq/peer/internal/base/retry"
)

// holdState ties a Service to the connections of its processes. It is immutable. Without holders
// the instance is abandoned: it is critical, its checks do not run, and it expires.
type holdState struct {
	holders        []holder  // newest first; the definition of the first one is in force
	since          time.Time // when the first holder arrived or the last one left
	drainRequested bool      // the definition in force registered the instance as draining
	released       bool      // the last holder left by calling Release
	restored       bool      // the last holder crashed before this agent started
}

// A holder is one connection that holds an instance.
type holder struct {
	definition Service // what it announced, with the instance's id
	caller     access.Caller
	lease      string // the secret for Release
	disconnect context.CancelFunc
	arrived    time.Time
	gossiped   bool // its arrival changed what this host announces
}

func (s Service) isHeld() bool { return s.hold != nil && len(s.hold.holders) > 0 }

func (s Service) isAbandoned() bool { return s.hold != nil && len(s.hold.holders) == 0 }

func (s Service) hasCrashed() bool { return s.isAbandoned() && !s.hold.released }

// inMaintenance reports whether a held or abandoned instance was drained through Consul's API.
func (s Service) inMaintenance() bool { return s.hold != nil && s.Draining && !s.hold.drainRequested }

// activeChecks returns the checks that should run now. Those of an abandoned instance are stopped,
// so that the next process does not inherit the results of the last one.
func (s Service) activeChecks() []checks.Spec {
	if s.isAbandoned() {
		return nil
	}
	return s.Checks
}

// status presents the hold as the result of a check.
func (hs *holdState) status() checks.Status {
	st := checks.Status{Kind: string(api.CheckProcess), Health: checks.Passing, Output: "its process is connected", Since: hs.since, Checked: hs.since}
	if len(hs.holders) == 0 {
		st.Health = checks.Critical
		st.Output = "its process has ended"
		st.Cause = checks.CauseProcessCrashed
		if hs.released {
			st.Cause = checks.CauseProcessStopped
		}
	}
	return st
}

// Hold registers an instance for the caller in ctx without storing it, and calls confirm once
// readers can see it. It then blocks until ctx is done, the lease is released, or a configured
// service takes over the id. Concurrent calls with the same id share the instance. If the last of
// them ends without Release, the instance is critical until it expires or is held again.
func (r *Registry) Hold(ctx context.Context, name string, reg api.Registration, confirm func(id, lease string) error) error {
	s := heldService(name, reg)
	if errs := s.Validate(r.cfg.SingleHost); errs != nil {
		return toProblem(errs, fixRegistration)
	}
	definitionIn := func(h *hostState) Service {
		definition := s
		definition.ID = cmp.Or(reg.ID, h.defaultID(s))
		return definition
	}
	pause := r.crashLoops.pause(name)
	if h := r.host.Load(); pause > 0 && !h.alreadyHolds(definitionIn(h)) {
		retry.Sleep(ctx, pause)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client := holder{caller: access.CallerOf(ctx), lease: rand.Text(), disconnect: cancel, arrived: time.Now()}
	err := r.changeHolds(func(h *hostState) error {
		client.definition = definitionIn(h)
		client.gossiped = !h.alreadyHolds(client.definition)
		return h.addHolder(client)
	})
	if err != nil {
		return toProblem(err, fixRegistration)
	}
	id := client.definition.ID
	r.checks.Recheck(id, checks.Registered)
	r.Sync()
	err = context.Cause(ctx)
	if err == nil {
		err = confirm(id, client.lease)
	}
	if err != nil { // the client gave up before it had a lease to release, which is not a crash
		r.endHold(client, true)
		return err
	}
	<-ctx.Done()
	r.endHold(client, false)
	return nil
}

// heldService converts reg, with the defaults of a held instance.
func heldService(name string, reg api.Registration) Service {
	s := FromAPI(name, reg)
	s.ID = cmp.Or(s.ID, s.shortID())
	s.hold = &holdState{}
	for i, spec := range s.Checks {
		// Connecting counts as the first report. Otherwise a restart of the agent would take the
		// instance out of rotation until its next report.
		if spec.TTL != 0 {
			s.Checks[i].Initial = checks.Passing
		}
	}
	return s
}

// Release ends the hold with that lease on an instance of the service called name, if there is one.
// Releasing the last hold removes the instance unless it is drained.
func (r *Registry) Release(name, lease string) {
	for _, e := range r.host.Load().instancesOf(name) {
		if !e.isHeld() {
			continue
		}
		for _, client := range e.hold.holders {
			if subtle.ConstantTimeCompare([]byte(client.lease), []byte(lease)) == 1 {
				r.endHold(client, true)
				client.disconnect()
				return
			}
		}
	}
}

// endHold removes client from its instance, unless that has happened already.
func (r *Registry) endHold(client holder, released bool) {
	id := client.definition.ID
	var remaining *entry
	var evicted []holder
	// A stopping agent closes all connections itself. The change is refused then, so that running
	// processes are not reported as crashed.
	_ = r.changeHolds(func(h *hostState) error {
		remaining, evicted = h.removeHolder(client, released)
		return nil
	})
	if remaining == nil {
		return
	}
	for _, other := range evicted {
		other.disconnect()
	}
	if remaining.isHeld() && !reflect.DeepEqual(remaining.Checks, client.definition.Checks) {
		r.checks.Recheck(id, checks.Registered)
	}
	if client.gossiped && time.Since(client.arrived) < shortLife {
		loopBegan := r.crashLoops.recordShortLife(remaining.Name)
		if loopBegan {
			r.logger.Warn("a service is in a crash loop; delaying its registrations and no longer logging its exits", "service", text.Clip(remaining.Name))
		}
	}
	if !released && remaining.isAbandoned() && !r.crashLoops.contains(remaining.Name) {
		r.logger.Warn("a service is out of rotation", "service", text.Clip(id), "cause", remaining.hold.status().Output)
	}
}

// changeHolds is like applyAndStore, but does not wait for the disk. It fails after Stop.
func (r *Registry) changeHolds(f func(*hostState) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped.Load() {
		return api.KindStopping.Problem("the agent is stopping", "try again when it is back")
	}
	old := r.host.Load()
	next := old.clone()
	if c := r.announcer.cluster; c != nil {
		next.ownAddr = c.Self().Addr.Addr().Unmap()
	}
	if err := f(next); err != nil {
		return err
	}
	next.updateReservedIDs()
	if !maps.Equal(old.reservedIDs, next.reservedIDs) {
		r.dirty = true
	}
	r.publish(old, next)
	return nil
}

// alreadyHolds reports whether another holder has announced the same definition as s.
func (h *hostState) alreadyHolds(s Service) bool {
	old := h.find(s.Key())
	return old != nil && old.isHeld() && reflect.DeepEqual(old.Service.Service, s.Service)
}

// cloneHolders returns a copy of the instance's holders. If the drain that they asked for has been
// ended since, their definitions no longer ask for it.
func (s Service) cloneHolders() []holder {
	holders := slices.Clone(s.hold.holders)
	if s.hold.drainRequested && !s.Draining {
		for i := range holders {
			holders[i].definition.Draining = false
		}
	}
	return holders
}

// addHolder makes client the newest holder of its instance.
func (h *hostState) addHolder(client holder) error {
	holders := []holder{client}
	since := client.arrived
	old := h.find(client.definition.ID)
	if old != nil && old.isHeld() {
		holders = append(holders, old.cloneHolders()...)
		since = old.hold.since
	}
	if err := h.registerNewest(holders, since); err != nil {
		return err
	}
	return refuseMaskedURL(old, client.definition)
}

// registerNewest puts the definition of the first holder in force. The instance keeps its owner and
// its maintenance mode.
func (h *hostState) registerNewest(holders []holder, since time.Time) error {
	s := holders[0].definition
	s.hold = &holdState{holders: holders, since: since, drainRequested: s.Draining}
	if old := h.find(s.ID); old != nil && old.inMaintenance() {
		s.Draining = true
		s.DrainReason = old.DrainReason
		s.hold.drainRequested = false
	}
	if err := h.register(holders[0].caller, s); err != nil {
		return err
	}
	return h.validateRecord()
}

// removeHolder returns the instance without client, or nil if client does not hold it. If the
// definition that should take over is refused, for example because it no longer fits, the other
// holders are evicted too. They learn the reason when they reconnect.
func (h *hostState) removeHolder(client holder, released bool) (e *entry, evicted []holder) {
	isClient := func(other holder) bool { return other.lease == client.lease }
	old := h.find(client.definition.ID)
	if old == nil || !old.isHeld() || !slices.ContainsFunc(old.hold.holders, isClient) {
		return nil, nil
	}
	holders := old.cloneHolders()
	inForce := holders[0].definition
	holders = slices.DeleteFunc(holders, isClient)
	if len(holders) > 0 && !reflect.DeepEqual(holders[0].definition, inForce) {
		err := h.registerNewest(holders, old.hold.since)
		if err == nil {
			return h.find(old.ID), nil
		}
		h.put(old)
		evicted = holders
		holders = nil
	}
	e = new(*old)
	e.hold = new(*old.hold)
	e.hold.holders = holders
	if e.isAbandoned() {
		e.hold.since = time.Now()
		e.hold.released = released
	}
	_, drainedByOperator := h.overrides.drained(e.Service.Service)
	drained := drainedByOperator || e.Draining
	if released && e.isAbandoned() && !drained {
		h.remove(old)
	} else {
		h.put(e)
	}
	return e, evicted
}

func heldServiceProblem(key, fix string) error {
	p := api.KindServiceID.Problem(fmt.Sprintf("the instance %q is held by a running process", text.Clip(key)), fix)
	p.Title = "the instance is in use"
	return p
}
