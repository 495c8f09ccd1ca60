package restart

import "time"

// These windows decide how long an absent agent or Redis counts as restarting. `peer help outages`
// describes them for users, and the Python and Node packages each have a file with the same values.
const (
	// AgentWindow is how long a restart of the agent may take: it needs up to 2 s to stop, systemd
	// waits 1 s, and the rest is for starting and joining. Calls wait that long for their own agent,
	// and other agents keep its instances as a last resort.
	AgentWindow = 5 * time.Second
	// BootWindow is how long after a program's start its calls for a lock without a time limit wait for
	// an agent that has not started yet. It outlasts systemd's limit of five starts in ten seconds.
	BootWindow = time.Minute
	// NoPeerWindow is how long a client repeats a lookup for which a new agent finds nothing. Local
	// instances are announced and checked again within a second.
	NoPeerWindow = 1500 * time.Millisecond
	// CatchUpWindow is how long a restarted agent may lack members and instances, because other agents
	// may be restarting too. Lookups wait for them, and watches do not report them as gone.
	CatchUpWindow = 3 * time.Second
	// ReleaseWindow is how long a command waits for its agent in order to release a lock. It is
	// shorter than AgentWindow, because it delays the command's exit in a real outage.
	ReleaseWindow = 3 * time.Second
	// RedisWindow is how long the agent retries calls while Redis restarts or fails over. It is
	// measured from the first failure, because an idle client cannot tell when Redis went down.
	RedisWindow = 2 * time.Second
)

// Pause is the time between two attempts to reach a restarting agent.
const Pause = 100 * time.Millisecond

// ProgramStart is when this program started, which is where BootWindow begins.
var ProgramStart = time.Now()
