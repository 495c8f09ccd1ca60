package doctor

import (
	"cmp"
	"fmt"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
)

// compareRedis adds a finding for each member that stores its locks in a different Redis server,
// database or key prefix than this agent, or has other rules for them.
func (dr *Doctor) compareRedis(d *diagnosis, results []cluster.Reach, marks markRange) {
	for _, r := range results {
		if remote, _ := parseReport(r); marks.excludes(remote) {
			w := splitWarning("it", remote, dr.cfg.Name, dr.lockPlace())
			d.addFinding(r.Member.Name, w.Code, w.Text, w.Fix)
		}
		if w, differs := dr.compareSettings("it", r); differs {
			d.addFinding(r.Member.Name, w.Code, w.Text, w.Fix)
		}
	}
}

// A lockPlace is where a member stores its locks.
type lockPlace struct {
	keyspace string // from its settings
	primary  string // the server that the Sentinels name, if any
}

func (dr *Doctor) lockPlace() lockPlace {
	place := lockPlace{keyspace: dr.keyspace}
	if dr.cfg.Forecast != nil {
		place.primary = dr.cfg.Forecast().Primary
	}
	return place
}

// splitWarning returns the warning that two members do not share their locks. subject names the
// other member, and remote is its report. self is this member's name, and ours is where it stores its locks.
func splitWarning(subject string, remote memberReport, self string, ours lockPlace) api.Warning {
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
