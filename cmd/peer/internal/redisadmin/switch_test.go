package redisadmin

import (
	"strings"
	"testing"
)

func TestSwitchPlan(t *testing.T) {
	done := []string{"done: 10.0.0.1:6379"}
	handOver := "redis-a: hand over"
	notInSync := []string{"warning: locks would stop", "wait: the replica at 10.0.0.3:6379 is not in sync"}
	resync := func(s *site) {
		s.server["a"].info["slave1"] = "ip=10.0.0.3,port=6379,state=wait_bgsave,offset=0,lag=0"
		s.server["c"].info["master_link_status"] = "down"
	}
	viewOfC := func(field, value string) func(*site) {
		return func(s *site) { s.eachSentinel(func(n *node) { n.view.Replicas[1][field] = value }) }
	}
	loseC := func(s *site) {
		viewOfC("flags", "s_down")(s)
		s.turnOff("c")
		delete(s.server["a"].info, "slave1")
	}
	all := func(changes ...func(*site)) func(*site) {
		return func(s *site) {
			for _, change := range changes {
				change(s)
			}
		}
	}
	untilSafe := func(s *site) { s.want.untilSafe = true }
	failedOver := func(agesMS ...string) func(*site) {
		return func(s *site) {
			for i, h := range siteHosts {
				s.sentinel[h].view.Master["config-epoch"] = "1"
				s.sentinel[h].view.Master["role-reported-time"] = agesMS[i]
			}
		}
	}
	shortage := "locks would stop without this host: they need 2 of the Redis servers, and the other hosts have 1 in sync"
	checkPlans(t, func(s *site) plan { return planSwitch(s.report(), s.want, false) }, map[string]planCase{
		"the primary is here":        {runningSite("a"), nil, []string{handOver}},
		"it is elsewhere":            {runningSite("b"), nil, done},
		"this host runs no Redis":    {runningSite("d"), nil, done},
		"another host is down":       {runningSite("b"), loseC, []string{"warning: " + shortage, done[0]}},
		"elsewhere, without rights":  {runningSite("b"), func(s *site) { s.server["a"] = &node{err: errPassword, denied: true} }, done},
		"here, without rights":       {runningSite("a"), func(s *site) { s.server["a"].lacks = []string{"REPLICAOF"} }, []string{"exit 77: the user lacks"}},
		"without rights in Sentinel": {runningSite("a"), func(s *site) { s.sentinel["a"].lacks = []string{"FAILOVER"} }, []string{"exit 77: the user lacks"}},
		"one replica is left":        {runningSite("a"), loseC, []string{handOver, "warning: " + shortage}},
		"no replica may be promoted": {runningSite("a"), all(loseC, func(s *site) {
			s.sentinel["a"].view.Replicas[0]["slave-priority"] = "0"
			s.server["b"].info["slave_priority"] = "0"
		}), []string{"warning: locks would stop", "wait: sentinel-a knows no connected replica"}},

		"a replica syncs":                        {runningSite("a"), resync, notInSync},
		"even one with the worse priority":       {runningSite("a"), all(resync, viewOfC("slave-priority", "200")), notInSync},
		"one that has just lost priority 0":      {runningSite("a"), all(resync, viewOfC("slave-priority", "0")), notInSync},
		"one that Sentinel still takes for dead": {runningSite("a"), all(resync, viewOfC("flags", "s_down")), notInSync},
		"one that is restarting": {runningSite("a"), all(loseC, func(s *site) {
			s.sentinel["a"].view.Replicas[1]["flags"] = "disconnected"
		}), notInSync},
		"one that Sentinel hides": {runningSite("a"), all(resync, func(s *site) { s.sentinel["a"].view.Replicas = nil }), notInSync},
		"one with priority 0 does not matter": {runningSite("a"), all(resync, viewOfC("slave-priority", "0"), func(s *site) {
			s.server["c"].info["slave_priority"] = "0"
		}), []string{handOver, notInSync[0]}},
		"nor does one that has long been cut off": {
			runningSite("a"), all(resync, viewOfC("master-link-down-time", "51000")), []string{handOver, notInSync[0]},
		},

		"the Sentinel is in TILT":                            {runningSite("a"), func(s *site) { s.sentinel["a"].info["sentinel_tilt"] = "1" }, []string{"wait: sentinel-a was stalled"}},
		"another Sentinel is":                                {runningSite("a"), func(s *site) { s.sentinel["b"].info["sentinel_tilt"] = "1" }, []string{handOver}},
		"a recent failover":                                  {runningSite("a"), failedOver("9999", "9900", "9000"), []string{"wait: the last failover was less than 10s ago"}},
		"an older one, and a Sentinel that has just started": {runningSite("a"), failedOver("500", "10000", "9000"), []string{handOver}},
		"a Sentinel has missed the demotion": {
			runningSite("a"), all(failedOver("10000", "0", "0"), viewOfC("role-reported", "master")), []string{"wait: sentinel-a has not yet seen"},
		},
		"the Sentinels have just switched": {runningSite("b"), func(s *site) {
			s.eachSentinel(func(n *node) { n.view.Master["runid"] = "" })
		}, []string{"wait: sentinel-a is connecting to the primary"}},
		"versions differ": {runningSite("a"), func(s *site) { s.server["c"].info["redis_version"] = "8.8.0" }, []string{
			handOver, "warning: the servers' versions differ (Redis 7.0 on 10.0.0.1, Redis 7.0 on 10.0.0.2, Redis 8.8 on 10.0.0.3)",
		}},
		"patch levels differ": {runningSite("a"), func(s *site) { s.server["c"].info["redis_version"] = "7.0.16" }, []string{handOver}},

		"--until-safe on the primary":        {runningSite("a"), untilSafe, []string{handOver}},
		"--until-safe on a replica":          {runningSite("b"), untilSafe, done},
		"--until-safe with a host down":      {runningSite("a"), all(untilSafe, loseC), []string{"wait: " + shortage}},
		"--until-safe while a replica syncs": {runningSite("b"), all(untilSafe, resync), []string{"wait: " + shortage}},
		"--until-safe on that replica":       {runningSite("c"), all(untilSafe, resync), done},
		"--until-safe with a silent replica": {runningSite("b"), all(untilSafe, func(s *site) {
			s.server["a"].info["slave1"] = "ip=10.0.0.3,port=6379,state=online,offset=1,lag=4"
		}), []string{"wait: " + shortage}},
		"--until-safe with redis.wait_replicas": {
			runningSite("b"), all(untilSafe, func(s *site) { s.want.waitReplicas = 2 }), []string{"wait: locks would stop without this host: they need 3"},
		},
		"--until-safe with the last Sentinel": {runningSite("b"), all(untilSafe, func(s *site) {
			s.sentinel["a"] = &node{err: errRefused}
			s.sentinel["c"] = &node{err: errRefused}
		}), []string{"wait: locks would stop without this host: no Sentinel"}},
		"--until-safe without rights": {
			runningSite("b"), all(untilSafe, func(s *site) { s.server["a"] = &node{err: errPassword, denied: true} }), []string{"exit 77: the user lacks"},
		},

		"a failover is under way": {
			runningSite("a"), func(s *site) { s.sentinel["c"].view.Master["flags"] = "failover_in_progress" }, []string{"wait: sentinel-c is replacing"},
		},
		"a Sentinel has seen a later failover": {runningSite("b"), func(s *site) {
			s.sentinel["c"].view.Master["config-epoch"] = "1"
			s.sentinel["c"].view.Master["flags"] = "s_down"
		}, []string{"wait: sentinel-c cannot reach the primary"}},
		"an interrupted switch is completed": {
			runningSite("b"), func(s *site) { s.server["b"].info["role"] = "master" }, []string{"redis-b: follow the new primary at 10.0.0.1:6379"},
		},
		"a killed switch has left its safeguards": {
			runningSite("b"), func(s *site) { s.server["c"].config[pingPeriod] = "1718000010" }, []string{"redis-c: restore its settings"},
		},
		"a replaced primary on another host still needs them": {runningSite("b"), func(s *site) {
			s.server["c"].config[pingPeriod] = "1718000010"
			s.server["c"].info["role"] = "master"
		}, done},
		"a wrong name": {freshSite("a"), nil, []string{"exit 77: no Sentinel monitors mymaster"}},
	})
}

// Behind NAT, the Sentinels know this host by an address that it lacks.
func TestSwitchRecognizesThePrimaryOnLoopback(t *testing.T) {
	s := runningSite("d")
	r := s.report()
	local := r.servers["10.0.0.1:6379"]
	local.label = "redis on loopback"
	local.addr = "127.0.0.1:6379"
	local.isLocal = true
	r.servers["127.0.0.1:6379"] = local
	if got, want := describe(planSwitch(r, s.want, false)), "redis on loopback: hand over to a replica"; got != want {
		t.Errorf("the plan is %q, want %q", got, want)
	}
}

func TestOnlyAListedHostAmongOthersNeedsTheSwitch(t *testing.T) {
	for addrs, want := range map[string]bool{
		"10.0.0.1:26379 10.0.0.2:26379":   true,
		"10.0.0.2:26379 10.0.0.3:26379":   false,
		"127.0.0.1:26379 127.0.0.1:26380": false,
	} {
		admin := new(fakeNetwork).admin()
		admin.opt.Addrs = strings.Fields(addrs)
		if got := admin.IsOneOfSeveralHosts(t.Context()); got != want {
			t.Errorf("IsOneOfSeveralHosts with %s = %v, want %v", addrs, got, want)
		}
	}
}
