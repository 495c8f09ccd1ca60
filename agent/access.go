package agent

import (
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/config"
	"github.com/peerhq/peer/agent/internal/httpserver"
)

// AccessConfig configures authorization at the local endpoint. Root, the agent's own user and
// callers with the API token may do everything.
type AccessConfig struct {
	OperatorGroup string `yaml:"operator_group"` // group whose members may do everything too; default: none
	UserGroup     string `yaml:"user_group"`     // only its members may take locks through the agent and register services; default: everybody
}

// resolve looks up the ids of the groups. Validation of the settings has already checked that
// they exist.
func (c AccessConfig) resolve() access.Policy {
	id := func(name string) *int {
		if name == "" {
			return nil
		}
		id, err := config.GroupID(name)
		if err != nil {
			id = -1 // removed since the check: a group without members
		}
		return &id
	}
	return access.Policy{OperatorGroup: id(c.OperatorGroup), UserGroup: id(c.UserGroup)}
}

// httpPolicy returns who may use the agent's HTTP servers.
func (c Config) httpPolicy(r resolved) httpserver.Policy {
	return httpserver.Policy{AllowedHosts: c.HTTP.AllowedHosts, Token: r.token, Access: r.access}
}
