package gossipfault

import (
	"time"

	"github.com/peerhq/peer/cluster"
)

// maxSilence is how long a silent ephemeral member may stay suspect without being reported. A dead
// host is declared failed sooner, so a member that is still suspect has a network problem.
const maxSilence = time.Minute

// Reclaimed returns the ephemeral members that have failed or have just gone silent. Their hosts
// are expected to vanish, so the status, doctor and the alerts do not report them. It returns none
// if there are several and they make up more than a third of the cluster, which may be a partition.
func Reclaimed(v *cluster.View, now time.Time) map[cluster.Instance]cluster.Member {
	lost := map[cluster.Instance]cluster.Member{}
	for _, m := range v.Members {
		if !m.Ephemeral || m.Self {
			continue
		}
		silent := m.State == cluster.Suspect && m.Cause == cluster.CauseOverdue && now.Sub(m.Since) < maxSilence
		if silent || m.State == cluster.Failed {
			lost[m.Instance] = m
		}
	}
	size := len(v.Members) - v.Count(cluster.Left)
	if len(lost) > 1 && 3*len(lost) > size {
		return nil
	}
	return lost
}
