package agent

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/feed"
	"github.com/peerhq/peer/agent/internal/registry"
)

// This file keeps programs compiling that were written against v0.1.0. The methods
// act as an operator of the agent. Their replacements are methods of an api.Client for
// Agent.Socket.

// DefaultHTTPAddr is where the local HTTP endpoint listens.
//
// Deprecated: Use [api.DefaultAddr].
const DefaultHTTPAddr = api.DefaultAddr

// Mode is the kind of process that an agent runs in.
//
// Deprecated: Use [api.Mode].
type Mode = api.Mode

// The modes of an agent.
//
// Deprecated: Use [api.ModeAgent] and [api.ModeDev].
const (
	ModeAgent = api.ModeAgent
	ModeDev   = api.ModeDev
)

// ReadConfigFile reads peer.yaml at path and conf.d beside it, without defaults.
//
// Deprecated: Use [ReadConfig] or [Load].
func ReadConfigFile(path string) (Config, error) {
	if path == "" { // ReadConfig would read nothing, and succeed
		return Config{}, errors.New("read configuration: the path is empty")
	}
	return ReadConfig(Sources{File: path})
}

// Name returns the name of this member.
//
// Deprecated: Use Node.Name of [Agent.Status].
func (a *Agent) Name() string { return a.cfg.Name }

// MembersChanged blocks until the member list's index, which rises with each change, is above
// index.
//
// Deprecated: Use [api.Client.FollowMembers].
func (a *Agent) MembersChanged(ctx context.Context, index uint64) error {
	return a.membership.MembersChanged(ctx, index)
}

// Events returns the events after the one numbered since, and waits until there is one.
//
// Deprecated: Use [api.Client.Events].
func (a *Agent) Events(ctx context.Context, since uint64) ([]api.Event, error) {
	events, err := a.membership.feed.Events(ctx, api.EventID{Seq: since})
	if errors.Is(err, feed.ErrClosed) {
		err = context.Canceled
	}
	return slices.Clone(events), err
}

// Join dials each of addrs once and returns the results.
//
// Deprecated: Use [api.Client.Join].
func (a *Agent) Join(ctx context.Context, addrs []string) api.JoinResult {
	return a.membership.Join(ctx, addrs)
}

// Leave starts a graceful leave and returns at once. Done is closed when it has finished.
//
// Deprecated: Use [Agent.Stop].
func (a *Agent) Leave() error { return a.lifecycle.Leave() }

// Forget removes a member that is failed or left, from the whole cluster.
//
// Deprecated: Use [api.Client.Forget].
func (a *Agent) Forget(name string) error {
	_, err := a.membership.Forget(name)
	return err
}

// Keyring asks every member which gossip keys it has.
//
// Deprecated: Use [api.Client.Keyring].
func (a *Agent) Keyring(ctx context.Context) (api.Keyring, error) { return a.membership.Keyring(ctx) }

// ChangeKeyring changes the gossip keys of every member.
//
// Deprecated: Use [api.Client.ChangeKeyring].
func (a *Agent) ChangeKeyring(ctx context.Context, q api.KeyringRequest) (api.Keyring, error) {
	return a.membership.ChangeKeyring(ctx, q)
}

// Register adds a service of this host, or replaces it.
//
// Deprecated: Use [api.Client.Register].
func (a *Agent) Register(ctx context.Context, name string, r api.Registration) error {
	return a.registry.Register(ctx, name, r)
}

// Deregister removes a service that was registered while the agent runs.
//
// Deprecated: Use [api.Client.Deregister].
func (a *Agent) Deregister(ctx context.Context, name string) error {
	return a.registry.Deregister(ctx, name)
}

// Pass reports the health (passing, warning or critical) of a service with a TTL check.
//
// Deprecated: Use [api.Client.Pass].
func (a *Agent) Pass(ctx context.Context, name string, p api.PassRequest) error {
	return a.registry.ReportCheck(ctx, name, p)
}

// Drain takes a service of this host out of rotation, or puts it back.
//
// Deprecated: Use [api.Client.Drain] and [api.Client.Undrain].
func (a *Agent) Drain(ctx context.Context, name string, draining bool) error {
	if name == "" { // a.membership.Drain would drain the host
		return registry.NoServiceProblem(name)
	}
	_, err := a.membership.Drain(ctx, name, api.DrainRequest{Draining: draining})
	return err
}

// Services returns the services that this agent knows, even before it has joined the cluster.
//
// Deprecated: Use [api.Client.Services].
func (a *Agent) Services() api.Services { return a.membership.catalog.KnownServices() }

// ServiceIndex returns the index (change counter) of the service called name, or of all
// services if name is empty.
//
// Deprecated: Use the Index in the result of [api.Client.Service].
func (a *Agent) ServiceIndex(name string) uint64 {
	return a.membership.catalog.State().ChangeIndex(name)
}

// ServicesChanged blocks until ServiceIndex(name) is no longer index.
//
// Deprecated: Use [api.Client.FollowService].
func (a *Agent) ServicesChanged(ctx context.Context, name string, index uint64) error {
	return a.membership.catalog.ServicesChanged(ctx, name, index)
}

// Next selects peers.
//
// Deprecated: Use [api.Client.Next].
func (a *Agent) Next(q api.NextQuery) (api.Next, error) { return a.membership.catalog.Next(q) }

// Report records the outcome of a request to a peer that Next returned.
//
// Deprecated: Use [api.Client.Report].
func (a *Agent) Report(r api.NextReport) error { return a.membership.catalog.Report(r) }

// Locks returns all locks that are held or waited for.
//
// Deprecated: Use [api.Client.Locks].
func (a *Agent) Locks(ctx context.Context) (api.Locks, error) {
	return a.locks.leases.Locks(ctx, "", math.MaxInt)
}

// Lock returns the holder and the waiters of one lock.
//
// Deprecated: Use [api.Client.Lock].
func (a *Agent) Lock(ctx context.Context, name string) (api.Lock, error) {
	return a.locks.leases.Lock(ctx, name)
}

// AcquireLock takes a lock whose lease the caller must renew.
//
// Deprecated: Use [api.Client.Acquire].
func (a *Agent) AcquireLock(ctx context.Context, name string, r api.LockRequest) (api.Lease, error) {
	return a.locks.leases.AcquireLock(ctx, name, r)
}

// RenewLock extends a lease to its whole time to live.
//
// Deprecated: Use [api.Client.Renew].
func (a *Agent) RenewLock(ctx context.Context, name, lease string) (api.Lease, error) {
	return a.locks.leases.RenewLock(ctx, name, api.LeaseRequest{Lease: lease})
}

// ReleaseLock releases a lease.
//
// Deprecated: Use [api.Client.Release].
func (a *Agent) ReleaseLock(ctx context.Context, name, lease string) (api.Released, error) {
	return a.locks.leases.ReleaseLock(ctx, name, api.LeaseRequest{Lease: lease})
}

// HoldLock holds a lock until ctx is done, and calls onEvent for each of its events.
//
// Deprecated: Use [api.Client.Hold].
func (a *Agent) HoldLock(ctx context.Context, name string, r api.LockRequest, onEvent func(api.HoldEvent) error) error {
	return a.locks.leases.HoldLock(ctx, name, r, onEvent)
}

// ForceReleaseLock releases a lock regardless of its holder.
//
// Deprecated: Use [api.Client.ForceRelease].
func (a *Agent) ForceReleaseLock(ctx context.Context, name string) (api.Released, error) {
	return a.locks.leases.ForceReleaseLock(ctx, name)
}
