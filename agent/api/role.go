package api

// A Role says what a hold is for. It decides whether `peer drain` waits for the hold, and whether lists show it.
type Role string

// The roles. A request without one gets RoleWork. The agent refuses a request with any other.
const (
	RoleWork        Role = "work"         // a drain waits for the holds that it finds at first
	RoleJob         Role = "job"          // a scheduled run; a drain also waits for one that begins later
	RoleLeader      Role = "leader"       // a leader that moves off a drained host
	RoleShard       Role = "shard"        // a shard of an election
	RoleFixedLeader Role = "fixed_leader" // a leader that ignores drains, as under Lead
	RoleRecord      Role = "record"       // it guards no work, so lists leave it out
)

// RoleHeader carries the Role of a request for a lock.
const RoleHeader = "Peer-Role"

// inRole returns a client that shares everything with c, and sends role with its requests.
func (c *Client) inRole(role Role) *Client {
	if role == c.role {
		return c
	}
	variant := *c
	variant.role = role
	return &variant
}
