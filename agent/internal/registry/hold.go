package registry

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/checks"
	"github.com/peerhq/peer/internal/retry"
)

// defaultHoldExpiry is how long the instance of a crashed process stays listed, which gives an
// alert time to fire.
const defaultHoldExpiry = 10 * time.Minute

// holdState ties a Service to the connections of its processes. It is immutable. Without holders
// the instance is abandoned: it is critical, its checks do not run, and it expires.
type holdState struct {
	holders        []*holder
	since          time.Time // when the first holder arrived or the last one left
	drainRequested bool      // the latest holder registered the instance as draining
}

// A holder is one connection that holds an instance.
type holder struct {
	key        string // the instance's id
	lease      string // the secret for Release
	disconnect context.CancelFunc
	arrived    time.Time
	gossiped   bool // its arrival changed what this host announces
}

func (s Service) isHeld() bool { return s.hold != nil && len(s.hold.holders) > 0 }

func (s Service) isAbandoned() bool { return s.hold != nil && len(s.hold.holders) == 0 }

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
	pause := r.crashLoops.pause(name)
	if pause > 0 && !r.host.Load().alreadyHolds(s) {
		retry.Sleep(ctx, pause)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	client := &holder{key: s.Key(), lease: rand.Text(), disconnect: cancel, arrived: time.Now()}
	err := r.changeHolds(func(h *hostState) error { return h.addHolder(access.CallerOf(ctx), s, client) })
	if err != nil {
		return toProblem(err, fixRegistration)
	}
	defer r.endHold(client, false)
	r.checks.Recheck(client.key, checks.Registered)
	r.Sync()
	if err := confirm(client.key, client.lease); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}

// heldService converts reg, with the defaults of a held instance.
func heldService(name string, reg api.Registration) Service {
	s := FromAPI(name, reg)
	s.ID = cmp.Or(s.ID, fmt.Sprintf("%s-%d", name, s.Port))
	s.ExpireAfter = cmp.Or(s.ExpireAfter, defaultHoldExpiry)
	s.hold = &holdState{drainRequested: s.Draining}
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
func (r *Registry) endHold(client *holder, released bool) {
	var remaining *entry
	// A stopping agent closes all connections itself. The change is refused then, so that running
	// processes are not reported as crashed.
	_ = r.changeHolds(func(h *hostState) error {
		remaining = h.removeHolder(client, released)
		return nil
	})
	if remaining == nil {
		return
	}
	if client.gossiped && time.Since(client.arrived) < shortLife {
		loopBegan := r.crashLoops.recordShortLife(remaining.Name)
		if loopBegan {
			r.logger.Warn("a service is in a crash loop; delaying its registrations and no longer logging its exits", "service", text.Clip(remaining.Name))
		}
	}
	if !released && remaining.isAbandoned() && !r.crashLoops.contains(remaining.Name) {
		r.logger.Warn("a service is out of rotation", "service", text.Clip(client.key), "cause", remaining.hold.status().Output)
	}
}

// changeHolds is like applyAndStore, but does not touch the disk. It fails after Stop.
func (r *Registry) changeHolds(f func(*hostState) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped.Load() {
		return api.KindStopping.Problem("the agent is stopping", "try again when it is back")
	}
	old := r.host.Load()
	next := old.clone()
	if err := f(next); err != nil {
		return err
	}
	r.publish(old, next)
	return nil
}

// alreadyHolds reports whether another holder has announced the same definition as s.
func (h *hostState) alreadyHolds(s Service) bool {
	old := h.find(s.Key())
	return old != nil && old.isHeld() && reflect.DeepEqual(old.Service.Service, s.Service)
}

// addHolder registers s, which must not have been published yet, with client and the instance's
// existing holders.
func (h *hostState) addHolder(caller access.Caller, s Service, client *holder) error {
	client.gossiped = !h.alreadyHolds(s)
	s.hold.holders = []*holder{client}
	s.hold.since = client.arrived
	if old := h.find(s.Key()); old != nil && old.hold != nil {
		if old.isHeld() {
			s.hold.holders = append(s.hold.holders, old.hold.holders...)
			s.hold.since = old.hold.since
		}
		if old.Draining && !old.hold.drainRequested { // maintenance mode, set through Consul's API
			s.Draining = true
			s.DrainReason = old.DrainReason
		}
	}
	if err := h.register(caller, s); err != nil {
		return err
	}
	return h.validateRecord()
}

// removeHolder returns the instance without client, or nil if client does not hold it.
func (h *hostState) removeHolder(client *holder, released bool) *entry {
	old := h.find(client.key)
	if old == nil || !old.isHeld() || !slices.Contains(old.hold.holders, client) {
		return nil
	}
	e := new(*old)
	e.hold = new(*old.hold)
	e.hold.holders = slices.DeleteFunc(slices.Clone(old.hold.holders), func(other *holder) bool { return other == client })
	if e.isAbandoned() {
		e.hold.since = time.Now()
	}
	_, drainedByOperator := h.overrides.drained(e.Service.Service)
	drained := drainedByOperator || e.Draining
	if released && e.isAbandoned() && !drained {
		h.remove(old)
	} else {
		h.put(e)
	}
	return e
}

func heldServiceProblem(key, fix string) error {
	return api.KindServiceID.Problem(fmt.Sprintf("the instance %q is held by a running process", text.Clip(key)), fix)
}
