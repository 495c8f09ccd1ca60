package balance

import "time"

// View is what a Watch knows at one time. It is immutable.
type View struct {
	Service string  // "" for members
	Peers   []*Peer // the peers in rotation, sorted by name; must not be changed
	Known   int     // number of all instances or members that the agent knows

	Index    uint64    // the index of the agent's answer, for blocking reads
	Instance string    // the agent's instance ID, 16 hex digits; changes when it restarts
	Changed  time.Time // when Peers last changed; zero before the first view
	// Heard is when the agent last confirmed Peers; zero before the first view. While the
	// agent answers, that is at most Config.Wait ago.
	Heard time.Time

	// Err says why there is no newer view: the agent is down, or has restarted and does
	// not know the cluster yet. It is nil while the agent works.
	Err error
	// Tries counts the failed reads in a row.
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
