package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/agent/internal/sameredis"
	"github.com/peerhq/peer/agent/internal/text"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/base/warning"
	"github.com/peerhq/peer/lockclient"
)

// checkMajority reports on the servers of a working Redis.
func (d *diagnosis) checkMajority(c lockclient.Config, s lockclient.Server, f lockclient.Forecast) {
	servers := c.Servers()
	state := majority.StateOf(c, s.Term)
	if w, ok := state.PauseWarning(); ok {
		d.addNote("redis", "%s; %s", w.Text, w.Fix)
	}
	if listed := len(s.Replicas); listed >= servers { // a silent replica can still be promoted
		state.Replicas = listed
	}
	switch w, ok := state.ServerWarning(); {
	case !ok:
	case w.Code == warning.RedisReplication && len(f.Missing) > 0:
		d.addFinding("redis", w.Code, w.Text, strings.Join(f.Missing, "; "))
	default:
		d.addFinding("redis", w.Code, w.Text+describeReplicas(s.Replicas), w.Fix)
	}
	if servers == 2 {
		d.addNote("redis", "redis.majority_of is 2, so locks stop while either server is down: add a third server, and set it to 3")
	}
	if state.Assumed && servers == 1 && len(s.Replicas) > 0 {
		d.addNote("redis", "it has replicas, so after a failover or restart, locks return only once it has as many again; see `peer help redis`")
	}
}

// describeReplicas returns a clause that lists the connected replicas, or "" if there are none.
func describeReplicas(replicas []lockclient.Replica) string {
	var addrs []string
	for _, r := range replicas {
		addrs = append(addrs, r.Addr)
	}
	if len(addrs) == 0 {
		return ""
	}
	return "; the primary is connected to " + strings.Join(addrs, ", ")
}

// checkFailover reports the forecast for a working Redis. A user with three
// servers or more has asked for a failover, so its lack is a problem. For others it only needs attention.
func (d *diagnosis) checkFailover(servers int, f lockclient.Forecast) {
	for _, note := range f.Notes {
		d.addNote("redis", "%s", note)
	}
	w, warned := majority.FailoverWarning(f)
	switch {
	case f.Survives:
		d.addNote("redis", "locks would return if the host of the primary %s died", f.Primary)
	case warned && servers >= 3:
		d.addFinding("redis", w.Code, w.Text, w.Fix)
	case warned:
		d.addWarning(api.SubjectRedis, "redis", w.Text+"; "+w.Fix)
	}
}

// noteDataLoss says how a working Redis that is used with redis.allow_two_holders can lose locks.
func (d *diagnosis) noteDataLoss(c lockclient.Config, s lockclient.Server) {
	if s.Facts["aof_enabled"] == "0" && c.QuietAfterStart == 0 {
		d.addNote("redis", "the append-only file is off, so with redis.allow_two_holders two processes may hold the same lock after Redis crashes: "+
			"turn it on as `peer help redis` describes, or set redis.quiet_after_start")
	}
	if n := s.Facts["connected_slaves"]; n != "" && n != "0" {
		d.addNote("redis", "it has %s replicas, so with redis.allow_two_holders a failover may let two processes hold the same lock; see `peer help redis`", n)
	}
}

// checkRulesChanged reports if the settings on disk have other rules for locks than those in use.
func (d *diagnosis) checkRulesChanged(inUse, onDisk lockclient.Config) {
	var change string
	switch {
	case inUse.AllowTwoHolders != onDisk.AllowTwoHolders:
		change = fmt.Sprintf("redis.allow_two_holders has changed to %v", onDisk.AllowTwoHolders)
	case inUse.MajorityOf != onDisk.MajorityOf:
		change = fmt.Sprintf("redis.majority_of has changed from %d to %d", inUse.MajorityOf, onDisk.MajorityOf)
	default:
		return
	}
	d.addFinding("settings", warning.RedisChanged, change+", but the running agent still uses the old value", "restart the agent")
}

// compareRedis adds a finding for each member that stores its locks in a different Redis server,
// database or key prefix than this agent, or has other rules for them.
func (dr *Doctor) compareRedis(d *diagnosis, results []cluster.Reach, marks sameredis.MarkRange) {
	for _, r := range results {
		for _, w := range dr.prober.Differences(r, marks) {
			d.addFinding(r.Member.Name, w.Code, w.Text, w.Fix)
		}
	}
}

// noteTokensAhead warns if a loss of Redis's data would lower the fencing tokens by over a minute. Locks work, so it is
// no finding.
func (d *diagnosis) noteTokensAhead(ahead time.Duration) {
	if ahead <= time.Minute {
		return
	}
	d.addWarning(api.SubjectRedis, "redis", fmt.Sprintf("the fencing tokens (term:fence) are %s ahead of the Redis server's clock, which will catch up at %s; "+
		"until then, they would fall if Redis lost its data; `peer help locking` explains how to reset them",
		text.ShortDuration(ahead), time.Now().Add(ahead).UTC().Format("2006-01-02 15:04 MST")))
}
