package balance

import "time"

// View is an immutable snapshot of the peers that a Watch has received from the local agent.
type View struct {
	Service string  // "" if the Watch follows the cluster's members instead of a service
	Peers   []*Peer // the peers that may be picked, sorted by name; must not be changed
	Known   int     // number of all instances or members that the agent knows, eligible or not

	Index    uint64    // version of the agent's data; a long poll waits for a higher one
	Instance string    // ID of the agent's process, 16 hex digits; new at each restart
	Changed  time.Time // when Peers last changed; zero before the first view
	// Heard is when the agent last confirmed Peers; zero before the first view. While the
	// agent answers, Heard is at most Config.Wait old.
	Heard time.Time

	// Err says why there is no newer view: the agent is down, or has restarted and does
	// not know the cluster yet. It is nil while the agent works.
	Err error
	// Tries is the number of consecutive failed requests to the agent.
	Tries int
}

// Age returns how long ago the agent confirmed Peers, or a negative duration before the
// first view.
func (v View) Age() time.Duration {
	if v.Heard.IsZero() {
		return -1
	}
	return time.Since(v.Heard)
}
