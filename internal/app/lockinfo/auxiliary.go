package lockinfo

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/lockclient"
)

// IsAuxiliary reports whether peer holds the lock name, in this role, only for its own bookkeeping. Lists,
// counts and events leave such locks out.
func IsAuxiliary(name string, role lockclient.Role) bool {
	return api.IsElectionLock(name) || api.Role(role) == api.RoleRecord
}

// IsListed reports whether lists show the lock.
func IsListed(info lockclient.Info) bool {
	var role lockclient.Role
	if info.Holder != nil {
		role = info.Holder.Role
	}
	return !IsAuxiliary(info.Name, role)
}
