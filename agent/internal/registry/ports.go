package registry

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/portwatch"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/checks"
)

// whenPortCloses returns what a closed port does to s. A fall above the default asks for short
// outages to be tolerated, and a held instance follows its process instead.
func (s Service) whenPortCloses() portwatch.Reaction {
	tolerant := slices.ContainsFunc(s.Checks, func(spec checks.Spec) bool { return spec.Fall > checks.DefaultFall })
	switch {
	case tolerant, s.hold != nil:
		return portwatch.Ignore
	case len(s.Checks) > 0:
		return portwatch.Avoid
	}
	return portwatch.Remove
}

// watchPort starts or updates the watch of e's port. The instances of elections have no entry, so
// they are never watched.
func (r *Registry) watchPort(e *entry) {
	ip, err := netip.ParseAddr(e.Addr)
	hasHostName := e.Addr != "" && err != nil // it may resolve differently for each caller
	customNetwork := r.cfg.Dial != nil        // the kernel knows nothing about it
	if hasHostName || customNetwork || e.isAbandoned() {
		r.ports.Forget(e.Key())
		return
	}
	instance := portwatch.Instance{Key: e.Key(), IP: ip.Unmap(), Port: e.Port, Local: e.Local, WhenClosed: e.whenPortCloses()}
	r.ports.Watch(instance, slices.Contains(r.restoredPorts.Listened, storedPortOf(e)))
}

func (r *Registry) watchPorts(ctx context.Context) {
	var kernel portwatch.Kernel
	defer kernel.Close()
	r.ports.Run(ctx, &kernel)
}

// advertisedIP returns this member's address, which before Start is that of the previous run. It is
// called at every poll, so it avoids Cluster.Self, which scans all members.
func (r *Registry) advertisedIP() netip.Addr {
	if r.announcer.cluster == nil {
		return r.restoredPorts.HostIP
	}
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

// CheckStatuses returns the status of each check of a service. A finding about the service's port
// replaces the results of its passing checks. If it has no checks, the finding is the only status.
func (r *Registry) CheckStatuses(key string) []checks.Status {
	all := r.checks.Statuses(key)
	finding, found := r.ports.Finding(key)
	if !found {
		return all
	}
	if len(all) == 0 {
		s, _ := r.Service(key)
		all = []checks.Status{{Kind: string(api.CheckPort), Target: strconv.Itoa(int(s.Port)), Health: checks.Passing, Checked: finding.Since}}
	}
	for i, st := range all {
		if st.Health == checks.Passing {
			all[i].Health = finding.Health
			all[i].Output = finding.Output
			all[i].Cause = finding.Cause
			all[i].Since = finding.Since
		}
	}
	return all
}

// worstStatus returns the worst of CheckStatuses, or false if there are none.
func (r *Registry) worstStatus(key string) (checks.Status, bool) {
	all := r.CheckStatuses(key)
	if len(all) == 0 {
		return checks.Status{}, false
	}
	return checks.Worst(all), true
}
