package sameredis

import (
	"cmp"
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/agent/internal/memberreport"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
)

// Differences returns a warning if the member that r has probed stores its locks in a different Redis server, database
// or key prefix than this agent, and another if it has other rules for them. The warnings call that member "it".
func (p Prober) Differences(r cluster.Reach, marks MarkRange) (warnings []api.Warning) {
	if remote, _ := memberreport.Parse(r); marks.excludes(remote) {
		warnings = append(warnings, splitWarning("it", remote, p.Name, p.lockPlace()))
	}
	if w, differs := p.compareSettings("it", r); differs {
		warnings = append(warnings, w)
	}
	return warnings
}

// compareSettings returns a warning if the member that r has probed has other rules for locks than this agent.
// subject names that member.
func (p Prober) compareSettings(subject string, r cluster.Reach) (api.Warning, bool) {
	remote, _ := memberreport.Parse(r)
	if p.Locks == nil || remote.Locks.Backend.Kind != api.BackendRedis {
		return api.Warning{}, false
	}
	return majority.Mismatch(subject, remote.Locks.Backend, p.Name, p.Redis)
}

// A lockPlace is where a member stores its locks.
type lockPlace struct {
	keyspace string // from its settings
	primary  string // the server that the Sentinels name, if any
}

func (p Prober) lockPlace() lockPlace {
	return lockPlace{keyspace: p.Redis.Keyspace(), primary: p.Primary()}
}

// Primary returns the server that this agent's Sentinels name, or "".
func (p Prober) Primary() string {
	if p.Forecast == nil {
		return ""
	}
	return p.Forecast().Primary
}

// splitWarning returns the warning that two members do not share their locks. subject names the
// other member, and remote is its report. self is this member's name, and ours is where it stores its locks.
func splitWarning(subject string, remote memberreport.Report, self string, ours lockPlace) api.Warning {
	const sentinelFix = "make every Sentinel monitor the same primary, by its address on the network (not 127.0.0.1)"
	b := remote.Locks.Backend
	theirs := lockPlace{cmp.Or(b.Keyspace, b.Addr), remote.RedisPrimary}
	w := api.Warning{Code: warning.RedisDiffers, Text: fmt.Sprintf("%s does not see the locks of %s: ", subject, self)}
	switch {
	case theirs.keyspace != ours.keyspace:
		w.Text += fmt.Sprintf("its locks are at %s, and those of %s at %s", theirs.keyspace, self, ours.keyspace)
		w.Fix = "set redis.url on all hosts to the same Redis server and database (not 127.0.0.1), and use the same redis.prefix"
	case ours.primary == "":
		w.Text += fmt.Sprintf("both use %s, but that leads to a different server on each host", ours.keyspace)
		w.Fix = "give redis.url an address that leads to the same Redis server from all hosts (not 127.0.0.1)"
	case theirs.primary != "" && theirs.primary != ours.primary:
		w.Text += fmt.Sprintf("its Sentinels name the primary %s, and those of %s name %s", theirs.primary, self, ours.primary)
		w.Fix = sentinelFix
	default:
		w.Text += fmt.Sprintf("the Sentinels name the primary %s, but that leads to a different server on each host", ours.primary)
		w.Fix = sentinelFix
	}
	return w
}
