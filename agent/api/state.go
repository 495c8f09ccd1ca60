package api

// State is the state of a member, as an agent sees it. Later versions may add states;
// clients should display unknown ones unchanged.
type State string

// The states of a member.
const (
	StateAlive   State = "alive"
	StateSuspect State = "suspect" // out of rotation, and may come back
	StateFailed  State = "failed"  // is gone without having left gracefully
	StateLeft    State = "left"    // has left the cluster
	// StateUnseen means that the agent remembers the member from before its start and has
	// not seen it since. Member.Addr is the last known one.
	StateUnseen State = "unseen"
)

// Cause says why a member is in its state, or is "". Later versions may add causes;
// clients should display unknown ones unchanged.
type Cause string

// The causes of a member's state. Each comment begins with the state that the cause belongs
// to. "Self-reported" means that the member has detected the fault itself.
const (
	CauseOverdue     Cause = "overdue"     // suspect: most members that watch it get no heartbeats
	CauseUnreachable Cause = "unreachable" // failed: SWIM has declared it dead; suspect: no member can dial its advertised address
	CauseCrashed     Cause = "crashed"     // failed: its host refuses connections, because its process is gone or a firewall rejects them
	CauseStalled     Cause = "stalled"     // suspect, self-reported: its process did not run for some time
	CauseLossy       Cause = "lossy"       // suspect, self-reported: it loses packets
	CauseMute        Cause = "mute"        // suspect, self-reported: other members do not get its packets
	CauseDeaf        Cause = "deaf"        // suspect, self-reported: it gets no packets
	CauseDamped      Cause = "damped"      // suspect, self-reported: it is heard again, and gets only requests that nothing else can take
	CauseLeft        Cause = "left"        // left: it has left gracefully
	CauseConflict    Cause = "conflict"    // alive: another live instance has its name
)
