// Package metrics exports an agent's state to Prometheus. The number of time series is bounded: no label
// contains a member's name, and only unhealthy services, stalled elections and the limited number of
// summaries in the history have series of their own.
package metrics

import (
	"math"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/access"
	"github.com/peerhq/peer/agent/internal/catalog"
	"github.com/peerhq/peer/agent/internal/dns"
	"github.com/peerhq/peer/agent/internal/gossipfault"
	"github.com/peerhq/peer/agent/internal/status"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/lockclient"
)

// A Sample is the state of an agent at one scrape.
type Sample struct {
	Status    api.Status
	View      *cluster.View
	Catalog   *catalog.State
	ShardSets []api.ShardSet
	Picks     *catalog.PickCounts
	DNS       *dns.QueryCounts // nil without a DNS server
	Limits    []access.LimitCount

	ReloadOK   bool
	ReloadedAt time.Time

	Redis *RedisSample // nil without Redis
}

// A RedisSample is the state of an agent's lock client.
type RedisSample struct {
	lockclient.Stats
	LoginRefused               bool
	Redundant, RedundancyKnown bool
}

// NewRegistry returns the metrics of this process, and of the agent that sample describes.
func NewRegistry(sample func() Sample) *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collector(sample))
	return r
}

// collector computes metrics from a Sample. Metrics that describe the whole
// cluster have its name as a label, because one Prometheus may scrape several clusters.
type collector func() Sample

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("peer_"+name, help, labels, nil)
}

var (
	descBuild          = desc("build_info", "The version of the binary; always 1.", "version", "goversion", "mode")
	descMembers        = desc("members", "Members by state, as this agent sees them.", "cluster", "state")
	descEligible       = desc("eligible", "Members that are eligible for load balancing.")
	descDraining       = desc("members_draining", "Live members that are draining.", "cluster")
	descHealth         = desc("gossip_health_score", "Local health score of the gossip protocol: 0 is healthy, and higher is worse.")
	descEncrypted      = desc("gossip_encrypted", "1 if gossip is encrypted.")
	descHeartbeatAge   = desc("heartbeat_age_seconds", "Age of the oldest heartbeat among the alive members.")
	descHeartbeatLimit = desc("heartbeat_limit_seconds", "Upper limit for peer_heartbeat_age_seconds, which includes relayed heartbeats, in a healthy cluster of this size. It is not the time to detect a failure.")
	descEvents         = desc("events_total", "Events recorded since this agent started.")
	descSuspicions     = desc("suspicions_total", "Number of times that this agent saw a member go out of rotation.")
	descFlaps          = desc("flaps_total", "Number of times that this agent saw a member return to rotation.")
	descStalls         = desc("stalls_total", "Number of times that the agent's process stalled for a second or more.")
	descStallSeconds   = desc("stall_seconds_total", "Total time that the agent's process spent in stalls of a second or more.")
	descUnseen         = desc("members_unseen", "Members that this agent remembers from before its restart, and has not seen since.", "cluster")
	descNotReturned    = desc("members_not_returned", "Members that stopped cleanly over ten minutes ago, and are not ephemeral.", "cluster")
	descReclaimed      = desc("members_reclaimed", "Failed ephemeral members, or 0 if there are enough to suggest a partition.", "cluster")
	descServices       = desc("services", "Services known in the cluster.", "cluster")
	descDown           = desc("services_down", "Services without an instance in rotation, not counting drained services.", "cluster")
	descServiceDown    = desc("service_down", "1 for each service that is down, unless it belongs to a stalled election.", "cluster", "name")
	descCritical       = desc("service_critical_ratio", "Fraction of a service's instances that are critical; absent if none is.", "cluster", "name")
	descDownStalled    = desc("services_stalled", "Services that are down and belong to a stalled election.", "cluster")
	descShards         = desc("shards", "Shards in all elections that have candidates. An election without shards counts as one.", "cluster")
	descUnowned        = desc("shards_unowned", "Shards without an owner on a live member.", "cluster")
	descShardsStalled  = desc("shards_stalled", "Shards and leader elections that have had no working owner for longer than a failover takes.", "cluster")
	descRunProblem     = desc("run_problem", "1 for each election or periodic job that has a problem, such as a failed or overdue run.",
		"cluster", "name", "problem")
	descSuspended = desc("suspended_until_timestamp_seconds", "Unix time at which the suspension of a job or an election ends, or +Inf if only a resume ends it.",
		"cluster", "name", "by", "reason")
	descProblems  = desc("problems", "Problems in this agent's status, by code; absent if there is none with that code.", "cluster", "code")
	descOK        = desc("status_ok", "1 if this agent reports the cluster as healthy.")
	descOwned     = desc("shards_owned", "Shards owned by candidates on this host.")
	descConflicts = desc("shard_conflicts", "Hosts that disagree with the other candidates about the number of shards, summed over all elections.",
		"cluster")
	descTable      = desc("table_entries", "Entries in the member table, including members that have failed or left.")
	descDNS        = desc("dns_queries_total", "DNS queries by result: answered, no matching record, or refused or failed.", "result")
	descPicks      = desc("selector_picks_total", "Load balancing selections over HTTP.", "result")
	descGossipLost = desc("gossip_messages_dropped_total", "Incoming and outgoing gossip messages dropped because a queue was full.")
	descLogLost    = desc("log_lines_dropped_total", "Log lines dropped because the process that reads the log was too slow or had exited.")
	descLimit      = desc("limit_reached_total", "Requests and connections refused or delayed because this agent reached a limit.", "limit")
	descReloadOK   = desc("config_last_reload_successful", "1 if the last attempt to load the settings succeeded.")
	descReloadAt   = desc("config_last_reload_success_timestamp_seconds", "Unix time at which the current settings were loaded.")
	descReady      = desc("ready", "1 if this agent is ready.")
	descRedis      = desc("redis_up", "1 if Redis is reachable, accepts new connections and can grant locks.")
	descPaused     = desc("redis_paused", "1 if locks with the default time to live are paused after a restart or failover of Redis.")
	descRedundant  = desc("redis_redundant", "1 if locks would survive the loss of one host. Absent if that is unknown.")
	descLatency    = desc("redis_latency_seconds", "Round-trip time of the last ping to Redis.")
	descHeld       = desc("locks_held", "Locks that this agent holds.")
	descWaiting    = desc("locks_waiting", "Requests through this agent that are waiting for a lock.")
	descAcquired   = desc("lock_acquired_total", "Locks acquired by this agent.")
	descRenewed    = desc("lock_renewals_total", "Lock renewals attempted by this agent, by result.", "result")
)

// Describe sends nothing, which makes this an unchecked collector. That is needed because the lock
// and DNS metrics exist only if Redis and DNS are configured.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect is called for each scrape.
func (sample collector) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	count := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, labels...)
	}
	in := sample()
	s := in.Status
	gauge(descBuild, 1, s.Node.Version, runtime.Version(), string(s.Node.Mode))
	gauge(descMembers, float64(s.Cluster.Alive), s.Cluster.Label, string(cluster.Alive))
	gauge(descMembers, float64(s.Cluster.Suspect), s.Cluster.Label, string(cluster.Suspect))
	gauge(descMembers, float64(s.Cluster.Failed), s.Cluster.Label, string(cluster.Failed))
	gauge(descMembers, float64(s.Cluster.Left), s.Cluster.Label, string(cluster.Left))
	gauge(descEligible, float64(s.Selector.Eligible))
	gauge(descDraining, float64(s.Cluster.Draining), s.Cluster.Label)
	gauge(descHealth, float64(s.Cluster.HealthScore))
	gauge(descEncrypted, oneIf(s.Cluster.Encrypted))
	gauge(descHeartbeatAge, float64(s.Cluster.HeartbeatMaxAgeMS)/1000)
	gauge(descHeartbeatLimit, float64(s.Cluster.HeartbeatLimitMS)/1000)
	count(descEvents, float64(s.Events.Seq))
	count(descSuspicions, float64(s.Cluster.Suspicions))
	count(descFlaps, float64(s.Cluster.Flaps))
	count(descGossipLost, float64(s.Cluster.MessagesDropped))
	count(descStalls, float64(s.Cluster.Stalls))
	count(descStallSeconds, float64(s.Cluster.StalledMS)/1000)
	gauge(descUnseen, float64(len(s.Cluster.Unseen)), s.Cluster.Label)
	gauge(descNotReturned, float64(len(subjectsWith(s, api.ConditionNotReturned))), s.Cluster.Label)
	gauge(descReclaimed, float64(countFailedReclaimed(in.View)), s.Cluster.Label)
	gauge(descServices, float64(s.Services.Known), s.Cluster.Label)
	gauge(descDown, float64(len(s.Services.Down)), s.Cluster.Label)
	for _, service := range in.Catalog.Services {
		if ratio := service.CriticalRatio(); ratio > 0 {
			gauge(descCritical, ratio, s.Cluster.Label, service.Name)
		}
	}
	down := subjectsWith(s, api.ConditionDown)
	for _, name := range down {
		gauge(descServiceDown, 1, s.Cluster.Label, name)
	}
	gauge(descDownStalled, float64(len(s.Services.Down)-len(down)), s.Cluster.Label)
	var shards, unowned, owned, conflicts int
	for _, set := range in.ShardSets {
		shards += len(set.Shards)
		unowned += len(set.Unowned)
		conflicts += len(set.Conflicts)
		own, _ := lockinfo.CandidateOfHost(set, s.Node.Name)
		owned += own.Owned
	}
	gauge(descShards, float64(shards), s.Cluster.Label)
	gauge(descUnowned, float64(unowned), s.Cluster.Label)
	stalled := 0
	for _, e := range s.Elections.Stalled {
		if !e.Paused {
			stalled += len(e.Shards)
		}
	}
	gauge(descShardsStalled, float64(stalled), s.Cluster.Label)
	for _, p := range s.Expected.Problems {
		gauge(descRunProblem, 1, s.Cluster.Label, p.Name, string(p.Problem))
	}
	for _, suspension := range s.Suspensions {
		until := math.Inf(1)
		if suspension.Until != nil {
			until = float64(suspension.Until.Unix())
		}
		gauge(descSuspended, until, s.Cluster.Label, suspension.Name, suspension.By, suspension.Reason)
	}
	for _, name := range s.Expected.Unwatched {
		gauge(descRunProblem, 1, s.Cluster.Label, name, string(api.RunUnwatched))
	}
	for code, count := range countByCode(s.Verdict.Problems) {
		gauge(descProblems, float64(count), s.Cluster.Label, code)
	}
	gauge(descOK, oneIf(s.Verdict.OK))
	gauge(descOwned, float64(owned))
	gauge(descConflicts, float64(conflicts), s.Cluster.Label)
	gauge(descTable, float64(s.Cluster.TableEntries))
	count(descPicks, float64(in.Picks.OK.Load()), "ok")
	count(descPicks, float64(in.Picks.NoPeer.Load()), "none")
	if in.DNS != nil {
		count(descDNS, float64(in.DNS.OK.Load()), "ok")
		count(descDNS, float64(in.DNS.Empty.Load()), "none")
		count(descDNS, float64(in.DNS.Failed.Load()), "failed")
	}
	count(descLogLost, float64(s.Node.LogLinesDropped))
	for _, limit := range in.Limits {
		count(descLimit, float64(limit.Total), limit.Name)
	}
	gauge(descReady, oneIf(status.IsReady(s.Checks)))
	gauge(descReloadOK, oneIf(in.ReloadOK))
	gauge(descReloadAt, float64(in.ReloadedAt.UnixMilli())/1000)
	st := in.Redis
	if st == nil {
		return
	}
	gauge(descRedis, oneIf(st.Up && !st.LoginRefused))
	if !s.Locks.Backend.AllowTwoHolders {
		gauge(descPaused, oneIf(lockinfo.IsPause(st.LastError)))
	}
	if st.RedundancyKnown {
		gauge(descRedundant, oneIf(st.Redundant))
	}
	gauge(descLatency, st.Latency.Seconds())
	gauge(descHeld, float64(st.Held))
	gauge(descWaiting, float64(st.Waiting))
	count(descAcquired, float64(st.Acquired))
	count(descRenewed, float64(st.Renewed), "ok")
	count(descRenewed, float64(st.RenewFailed), "failed")
}

func countByCode(problems []api.StatusProblem) map[string]int {
	counts := map[string]int{}
	for _, p := range problems {
		counts[p.Code]++
	}
	return counts
}

func subjectsWith(s api.Status, condition api.Condition) (subjects []string) {
	for _, p := range s.Verdict.Problems {
		if p.Condition == condition {
			subjects = append(subjects, p.Subject)
		}
	}
	return subjects
}

// countFailedReclaimed counts the failed members whose loss is expected. It omits those that are
// still suspect, because an alert subtracts the result from the number of failed members.
func countFailedReclaimed(v *cluster.View) int {
	n := 0
	for _, m := range gossipfault.Reclaimed(v, time.Now()) {
		if m.State == cluster.Failed {
			n++
		}
	}
	return n
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
