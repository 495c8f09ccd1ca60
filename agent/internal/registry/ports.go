package registry

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/portwatch"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/checks"
)

// allowsPortWatch reports whether a closed port may give s a warning. An explicit fall above 1 asks
// for short outages to be tolerated, and a held instance follows its process instead.
func (s Service) allowsPortWatch() bool {
	probed := slices.ContainsFunc(s.Checks, func(spec checks.Spec) bool { return spec.TTL == 0 })
	tolerant := slices.ContainsFunc(s.Checks, func(spec checks.Spec) bool { return spec.Fall > 1 })
	return probed && !tolerant && s.hold == nil
}

func (r *Registry) watchPorts(ctx context.Context) {
	var kernel portwatch.Kernel
	defer kernel.Close()
	r.ports.Run(ctx, &kernel)
}

func (r *Registry) probesPassed(key string, began time.Time) {
	if r.cfg.Dial == nil { // the kernel knows nothing about a custom network
		r.ports.Passed(key, began)
	}
}

// watchedAddr implements portwatch.Config.Addr. The instances of elections have no entry, so they
// are never watched.
func (r *Registry) watchedAddr(key string) netip.AddrPort {
	e := r.host.Load().find(key)
	if e == nil || !e.allowsPortWatch() {
		return netip.AddrPort{}
	}
	if e.Addr == "" {
		return netip.AddrPortFrom(r.advertisedIP(), e.Port)
	}
	ip, err := netip.ParseAddr(e.Addr)
	if err != nil { // a host name may resolve differently for each caller
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip.Unmap(), e.Port)
}

// advertisedIP returns this member's address. It is called for each port at every poll, so it avoids
// Cluster.Self, which scans all members.
func (r *Registry) advertisedIP() netip.Addr {
	members := r.announcer.cluster.View().Members
	first, _ := slices.BinarySearchFunc(members, r.cfg.Node, func(m cluster.Member, name string) int { return strings.Compare(m.Name, name) })
	for _, m := range members[first:] {
		if m.Self {
			return m.Addr.Addr().Unmap()
		}
	}
	return netip.Addr{}
}

// replacements implements portwatch.Config.Replacements.
func (r *Registry) replacements(key string) []netip.AddrPort {
	s, ok := r.Service(key)
	if !ok {
		return nil
	}
	return r.cfg.Replacements(s.Service)
}

// CheckStatuses returns the status of each check of a service. While the service has a warning about
// its port, that warning replaces the outdated results of its passing probes.
func (r *Registry) CheckStatuses(key string) []checks.Status {
	all := r.checks.Statuses(key)
	warning, warned := r.ports.Warning(key)
	for i, st := range all {
		if warned && st.Health == checks.Passing && st.Kind != string(api.CheckTTL) {
			all[i].Health = checks.Warning
			all[i].Output = warning.Cause
			all[i].Cause = checks.CausePortClosed
			all[i].Since = warning.Since
		}
	}
	return all
}

// worstStatus returns the worst of CheckStatuses, or false if the service has no checks.
func (r *Registry) worstStatus(key string) (checks.Status, bool) {
	all := r.CheckStatuses(key)
	if len(all) == 0 {
		return checks.Status{}, false
	}
	return checks.Worst(all), true
}
