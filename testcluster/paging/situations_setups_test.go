package paging

// customSetups has the changes that operators commonly make to Prometheus.
var customSetups = []situation{
	{
		name:       "healthy under another job name",
		monitoring: monitoring{job: "monitoring/peer"},
		then:       func(*site) {},
	},
	{
		name:       "all agents dead under another job name",
		monitoring: monitoring{job: "monitoring/peer"},
		then:       killAgents,
		alerts:     []alert{fires(2*minute, "critical PeerClusterDown")},
	},
	{
		name:       "Redis full, with a routing label",
		monitoring: monitoring{routed: true},
		before:     (*site).elect,
		then:       (*site).fillRedis,
		alerts: []alert{
			fires(10*minute, "critical PeerRedisDown cluster=east instance=a team=ops"),
			fires(10*minute, "critical PeerRedisDown cluster=east instance=b team=ops"),
		},
	},
	{
		name:       "idle host cut off, with a routing label",
		monitoring: monitoring{routed: true},
		before:     idleB,
		then:       cutOffB,
		alerts:     []alert{fires(4*minute, "critical PeerClusterSplit cluster=east team=ops"), fires(7*minute, memberFailed+" team=ops")},
	},
}
