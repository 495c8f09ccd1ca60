package doctor

import (
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/majority"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/lockinfo"
	"github.com/peerhq/peer/internal/warning"
	"github.com/peerhq/peer/lockclient"
)

// majorityWarningCodes are the status warnings about Redis's servers. Every member has the same
// ones, so a diagnosis skips them, and tests Redis and compares the members itself.
var majorityWarningCodes = []string{
	warning.RedisNewPrimary, warning.RedisReplication, warning.RedisNoFailover, warning.MajorityTooLow, warning.MajorityDiffers,
}

// checkMajority reports on a working Redis that is used with redis.majority_of.
func (d *diagnosis) checkMajority(servers int, s lockclient.Server, f lockclient.Forecast) {
	state := majority.StateOf(servers, s.Term)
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

// checkFailover reports the forecast for a working Redis. A user who has set redis.majority_of for three
// servers has asked for a failover, so its lack is a problem. For others it only needs attention.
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
		d.addWarning("redis", w)
	}
}

// noteDataLoss says how a working Redis that is used without redis.majority_of can lose locks.
func (d *diagnosis) noteDataLoss(c lockclient.Config, s lockclient.Server) {
	if s.Facts["aof_enabled"] == "0" && c.QuietAfterStart == 0 {
		setting := "redis.majority_of to the number of servers (1 without replicas)"
		if s.Facts["redis_mode"] == "cluster" {
			setting = "redis.quiet_after_start"
		}
		d.addNote("redis",
			"the append-only file is off, so two processes may hold the same lock after Redis crashes: turn it on as `peer help redis` describes, or set %s", setting)
	}
	switch n := s.Facts["connected_slaves"]; {
	case n == "" || n == "0":
	case s.Facts["redis_mode"] != "cluster":
		d.addNote("redis", "it has %s replicas: a failover may let two processes hold the same lock, unless you set redis.majority_of; see `peer help redis`", n)
	case c.WaitReplicas == 0:
		d.addNote("redis", "it has %s replicas: a failover may lose a lock that was granted a moment before; see `peer help redis`", n)
	}
}

// compareMajority returns a warning if the member that r has probed uses Redis with another value of
// redis.majority_of than this agent. subject names that member. Releases without the setting count as 0.
func (dr *Doctor) compareMajority(subject string, r cluster.Reach) (api.Warning, bool) {
	remote, _ := parseReport(r)
	theirs := remote.Locks.Backend
	ours := dr.cfg.Redis.MajorityOf
	if dr.cfg.Locks == nil || theirs.Kind != api.BackendRedis || theirs.MajorityOf == ours {
		return api.Warning{}, false
	}
	return majority.Mismatch(subject, theirs.MajorityOf, dr.cfg.Name, ours), true
}

// isPaused reports whether s is not ok because of the wait for a new Redis primary.
func isPaused(s api.Status) bool {
	return lockinfo.RedisStateOf(s.Locks.Backend) == lockinfo.RedisPaused ||
		slices.ContainsFunc(s.Elections.Stalled, func(e api.StalledElection) bool { return e.Paused })
}

// isPausedService reports whether service belongs to an election that waits for a new Redis primary.
func isPausedService(service string, s api.Status, v *cluster.View) bool {
	for _, m := range v.Members {
		for _, c := range m.Candidates {
			paused := lockinfo.RedisStateOf(s.Locks.Backend) == lockinfo.RedisPaused ||
				slices.ContainsFunc(s.Elections.Stalled, func(e api.StalledElection) bool { return e.Paused && e.Name == c.Election })
			if c.Service == service && paused {
				return true
			}
		}
	}
	return false
}
