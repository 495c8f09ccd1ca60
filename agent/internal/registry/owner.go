package registry

import (
	"fmt"
	"os"
	"slices"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/election"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/internal/app/describe"
	"github.com/peerhq/peer/internal/base/hint"
)

// A service, with all instances of its name on this host, belongs to the user who registered it
// first. As in DNS, names are case-insensitive. Only that user and operators (privileged users of
// the agent) may replace or remove instances, or add new ones. Services in the configuration, and
// those registered with the agent's API token, belong to the agent's own user. A service that was
// registered over TCP without the token has no owner, and any caller may change it, until a user
// registers it again at the unix socket.

// ownerOf returns the owner of a new registration by c, or nil if the user is unknown.
func ownerOf(c access.Caller) *int {
	switch {
	case c.HasUID:
		return &c.UID
	case c.IsOperator():
		return new(os.Geteuid())
	}
	return nil
}

// owner returns the uid that owns an instance of the service called name, or nil if any caller may
// change it. The last argument is the owner recorded for the instance. If it is nil, the instance
// belongs to the owner of the service's other instances.
func (h *hostState) owner(name string, recorded *int) (owner *int) {
	if recorded != nil {
		return recorded
	}
	name = foldCase(name)
	for _, other := range h.services {
		switch {
		case other.foldedName != name:
		case other.FromConfig:
			return new(os.Geteuid())
		case owner == nil:
			owner = other.Owner
		}
	}
	for _, e := range h.candidates {
		if owner == nil && e.Service != "" && foldCase(e.Service) == name {
			owner = e.OwnerUID
		}
	}
	return owner
}

// OwnerlessInstances returns the keys of a service's instances if any caller may change them.
func (r *Registry) OwnerlessInstances(name string) (keys []string) {
	h := r.host.Load()
	if h.owner(name, nil) != nil {
		return nil
	}
	name = foldCase(name)
	for _, e := range h.services {
		if e.foldedName == name {
			keys = append(keys, e.Key())
		}
	}
	return keys
}

func isOwner(c access.Caller, owner *int) bool { return owner != nil && c.HasUID && c.UID == *owner }

// authorize returns an *api.Problem unless c may change the service called name, which belongs to
// owner.
func authorize(c access.Caller, name string, owner *int) error {
	if owner == nil || c.IsOperator() || isOwner(c, owner) {
		return nil
	}
	by := "the agent cannot identify the user of a request over TCP"
	if c.HasUID {
		by = c.String() + " is not an operator of the agent"
	}
	return api.KindNotAllowed.Problem(fmt.Sprintf("the service %q belongs to %s, and %s", text.Clip(name), access.Caller{HasUID: true, UID: *owner}, by),
		"connect to the agent's unix socket as the service's owner or as an operator; or "+access.TokenFix)
}

// authorizeNewInstance is like authorize. If only abandoned instances keep the name reserved, the
// error says how to remove them. They keep their owner so that no other user can take over a
// service while it restarts after a crash.
func (h *hostState) authorizeNewInstance(c access.Caller, name string, owner *int) error {
	denied := authorize(c, name, owner)
	if denied == nil {
		return nil
	}
	folded := foldCase(name)
	var commands []string
	for _, e := range h.services {
		if e.foldedName != folded {
			continue
		}
		if !e.isAbandoned() {
			return denied
		}
		commands = append(commands, hint.Command("peer services deregister %s", e.Key()))
	}
	hasCandidate := slices.ContainsFunc(h.candidates, func(e *election.Entry) bool { return foldCase(e.Service) == folded })
	if len(commands) == 0 || hasCandidate {
		return denied
	}
	return api.KindNotAllowed.Problem(
		fmt.Sprintf("the service %q belongs to %s, whose process has ended without deregistering it",
			text.Clip(name), access.Caller{HasUID: true, UID: *owner}),
		"as that user or as an operator, run "+describe.ShortList(commands)+"; then try again")
}

// isPrivileged reports whether owner is root or self, the agent's user.
func isPrivileged(owner *int, self int) bool { return owner != nil && (*owner == 0 || *owner == self) }

// userQuotaUsage returns the fraction of their quota that unprivileged users (all but root and the
// agent's user) consume; 1 means that it is used up. Together they may take half of the host's
// size-limited gossip record, and half of the space for registrations in the state file. The
// higher of the two usages counts.
func (h *hostState) userQuotaUsage() float64 {
	self := os.Geteuid()
	reserved := election.LargestAnnouncement(slices.DeleteFunc(slices.Clone(h.candidates), func(e *election.Entry) bool {
		return isPrivileged(e.OwnerUID, self)
	}))
	stored := 0
	announced := jsonSize(reserved.Instances) + jsonSize(reserved.Candidates)
	for _, e := range h.services {
		if !e.FromConfig && !isPrivileged(e.Owner, self) {
			stored += len(e.encoded)
			announced += e.announcedSize
		}
	}
	return max(float64(stored)/(maxRegisteredBytes/2), float64(announced)/(maxRecordBytes/2))
}

// checkUserQuota returns an *api.Problem if a change by c exceeds the quota. fix is the advice in
// that error, and before is userQuotaUsage prior to the change. Operators are exempt, and so is a
// change that does not raise the usage.
func (h *hostState) checkUserQuota(c access.Caller, before float64, fix string) error {
	if c.IsOperator() || h.userQuotaUsage() <= max(before, 1) {
		return nil
	}
	return api.KindNotAllowed.Problem("users who are not operators have used up their quota, which is half of this host's capacity for services", fix)
}
