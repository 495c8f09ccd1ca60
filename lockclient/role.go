package lockclient

// A Role says what a hold is for. It decides whether `peer drain` waits for the hold, and whether lists show it.
type Role string

// The roles. Any other one counts as RoleWork.
const (
	RoleWork        Role = "work"         // the default; a drain waits for the holds that it finds at first
	RoleJob         Role = "job"          // a scheduled run; a drain also waits for one that begins later
	RoleLeader      Role = "leader"       // a leader that moves off a drained host
	RoleShard       Role = "shard"        // a shard of an election
	RoleFixedLeader Role = "fixed_leader" // a leader that ignores drains, as under Elect
	RoleRecord      Role = "record"       // it guards no work, so lists leave it out
)

// WithRole sets the role of the hold.
func WithRole(role Role) Option { return func(r *request) { r.holderMeta.Role = string(role) } }
