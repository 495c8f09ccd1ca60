package absence

import (
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/cluster"
)

// ReturnLimit is how long a host may stay away after a clean stop. It outlasts a slow reboot.
const ReturnLimit = 10 * time.Minute

// A host is a member whose agent is not running, and that is expected to return.
type host struct {
	name     string
	instance cluster.Instance
	left     bool // its agent has stopped cleanly
	away     time.Duration
}

func isAbsent(m *cluster.Member) bool {
	return (m.State == cluster.Left || m.State == cluster.Failed) && !m.Ephemeral && !m.Self
}

// absentHosts returns the absent hosts, sorted by name. It omits the loser of a name conflict.
func absentHosts(v *cluster.View, unseen []cluster.Remembered, now time.Time) (out []host) {
	for i := range v.Members {
		if m := &v.Members[i]; isAbsent(m) {
			out = append(out, host{m.Name, m.Instance, m.State == cluster.Left, now.Sub(m.Since)})
		}
	}
	for _, m := range unseen {
		out = append(out, host{m.Name, m.Instance, m.Left, m.Absent})
	}
	if out == nil {
		return nil
	}
	running := map[string]bool{}
	for i := range v.Members {
		if m := &v.Members[i]; m.State == cluster.Alive || m.State == cluster.Suspect {
			running[m.Name] = true
		}
	}
	slices.SortStableFunc(out, func(a, b host) int { return strings.Compare(a.name, b.name) })
	return slices.DeleteFunc(out, func(h host) bool { return running[h.name] })
}

// NotReturned returns the sorted names of the hosts that stopped cleanly at least ReturnLimit ago.
// unseen comes from cluster.Stats.
func NotReturned(v *cluster.View, unseen []cluster.Remembered, now time.Time) (names []string) {
	for _, h := range absentHosts(v, unseen, now) {
		if h.left && h.away >= ReturnLimit {
			names = append(names, h.name)
		}
	}
	return slices.Compact(names)
}

// Rebooting is like NotReturned, for the hosts that stopped less than ReturnLimit ago.
func Rebooting(v *cluster.View, unseen []cluster.Remembered, now time.Time) (names []string) {
	for _, h := range absentHosts(v, unseen, now) {
		if h.left && h.away < ReturnLimit {
			names = append(names, h.name)
		}
	}
	return slices.Compact(names)
}
