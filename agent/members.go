package agent

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/gossipfault"
	"github.com/peerhq/peer/agent/internal/registry"
	"github.com/peerhq/peer/agent/internal/rotation"
	"github.com/peerhq/peer/agent/internal/status"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
)

// Members returns all members in the current view, sorted by name. It includes the unseen
// members: those that the agent remembers from an earlier run, but has not seen since it
// started.
func (ms *membership) Members() api.Members {
	v := ms.view()
	now := time.Now()
	out := api.Members{
		Schema: api.SchemaMembers, SeenBy: ms.cfg.Name, Index: v.Index, AsOf: ms.cfg.Seams.Now().UTC(),
		Members: make([]api.Member, 0, len(v.Members)),
	}
	for _, m := range v.Members {
		out.Members = append(out.Members, apiMember(m, now, out.AsOf))
	}
	selected := rotation.Selected(out.Members, rotation.OfMember)
	for i, m := range out.Members {
		out.Members[i].Eligible = rotation.OfMember(m) == selected
	}
	missing := status.Unseen(ms.cluster.Stats().Unseen, ms.startedAt())
	for _, u := range missing {
		absent := time.Duration(u.AbsentMS) * time.Millisecond
		out.Members = append(out.Members, api.Member{
			Name: u.Name, Instance: u.Instance, Addr: u.Addr, State: api.StateUnseen, Since: out.AsOf.Add(-absent), HeartbeatAgeMS: u.AbsentMS,
			Tags: map[string]string{}, Services: []api.Service{},
		})
	}
	if len(missing) > 0 {
		slices.SortStableFunc(out.Members, func(a, b api.Member) int { return strings.Compare(a.Name, b.Name) })
	}
	return out
}

// apiMember converts m. now and asOf are the current time by the monotonic clock and by the
// wall clock. Ages are computed from now, and timestamps by subtracting an age from asOf, so
// setting the wall clock does not change ages.
func apiMember(m cluster.Member, now, asOf time.Time) api.Member {
	out := api.Member{
		Name: m.Name, Instance: m.Instance.String(), Addr: m.Addr.String(), Self: m.Self,
		State: api.State(m.State), Cause: api.Cause(m.Cause), Since: asOf.Add(-now.Sub(m.Since)).UTC(),
		HeartbeatAgeMS: max(now.Sub(m.Heartbeat()), 0).Milliseconds(), RTTMS: text.Millis(m.RTT()),
		Flaps: m.Flaps, Version: m.Version, Tags: m.Tags, Services: []api.Service{}, Eligible: m.Eligible(),
		Draining: m.Draining, DrainReason: m.DrainReason, Ephemeral: m.Ephemeral,
	}
	if m.Self {
		out.HeartbeatAgeMS = 0
	}
	if out.Tags == nil {
		out.Tags = map[string]string{}
	}
	for _, s := range m.Services {
		svc := api.Service{
			ID: s.Key(), Name: s.Name, Addr: s.Addr, Port: s.Port, Tags: s.Tags, Weight: max(s.Weight, 1), Health: api.ServiceHealth(s.Health), Meta: s.Meta,
			Draining: s.Draining, DrainReason: s.DrainReason, HealthCause: s.HealthCause,
		}
		if svc.Addr == "" {
			svc.Addr = m.Addr.Addr().String()
		}
		if svc.Tags == nil {
			svc.Tags = []string{}
		}
		if svc.Meta == nil {
			svc.Meta = map[string]string{}
		}
		out.Services = append(out.Services, svc)
	}
	return out
}

// Forget removes a member that is failed, left or unseen from the whole cluster, and
// returns the removed entries.
func (ms *membership) Forget(name string) (api.Forgotten, error) {
	out := api.Forgotten{Schema: api.SchemaForgotten, Members: []api.ForgottenMember{}}
	for _, m := range ms.cluster.View().Lookup(name) {
		out.Members = append(out.Members, api.ForgottenMember{Name: m.Name, Addr: m.Addr.String(), State: api.State(m.State)})
	}
	for _, u := range ms.cluster.Stats().Unseen {
		if u.Name == name {
			out.Members = append(out.Members, api.ForgottenMember{Name: u.Name, Addr: u.Addr.String(), State: "unseen"})
		}
	}
	switch err := ms.cluster.Forget(name); {
	case errors.Is(err, cluster.ErrUnknown):
		return api.Forgotten{}, api.KindNoMember.Problem("no member called "+name+" is known here",
			"see `peer members` for the names, or ask an agent that shows it")
	case errors.Is(err, cluster.ErrLiving):
		return api.Forgotten{}, api.KindLiving.Problem(name+" is still running and would rejoin immediately", "stop it first: `peer leave` on its host")
	default:
		return out, err
	}
}

// MembersChanged blocks until the member list's index, which rises with each change, is above
// index. It returns ctx's error if ctx is done first.
func (ms *membership) MembersChanged(ctx context.Context, index uint64) error {
	return ms.cluster.Changed(ctx, index)
}

// Join dials each of addrs once and returns the results.
func (ms *membership) Join(ctx context.Context, addrs []string) api.JoinResult {
	out := api.JoinResult{Joined: []string{}, Errors: []api.JoinError{}}
	for _, o := range ms.cluster.Join(ctx, addrs) {
		if o.Err != nil {
			out.Errors = append(out.Errors, api.JoinError{Addr: o.Addr, Error: gossipfault.FormatJoinError(o.Addr, o.Err)})
		} else {
			out.Joined = append(out.Joined, o.Addr)
		}
	}
	return out
}

func isLoopbackAddr(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && registry.IsLoopback(host)
}
