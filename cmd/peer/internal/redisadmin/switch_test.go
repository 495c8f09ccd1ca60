package redisadmin

import "testing"

func TestSwitchPlan(t *testing.T) {
	done := []string{"done: 10.0.0.1:6379"}
	handOver := "redis-a: hand over"
	checkPlans(t, func(s *site) plan { return planSwitch(s.report(), s.want, false) }, map[string]planCase{
		"the primary is here":        {runningSite("a"), nil, []string{handOver}},
		"it is elsewhere":            {runningSite("b"), nil, done},
		"this host runs no Redis":    {runningSite("d"), nil, done},
		"another host is down":       {runningSite("b"), func(s *site) { s.turnOff("c") }, done},
		"elsewhere, without rights":  {runningSite("b"), func(s *site) { s.server["a"] = &node{err: errPassword, denied: true} }, done},
		"here, without rights":       {runningSite("a"), func(s *site) { s.server["a"].lacks = []string{"REPLICAOF"} }, []string{"exit 77: the user lacks"}},
		"without rights in Sentinel": {runningSite("a"), func(s *site) { s.sentinel["a"].lacks = []string{"FAILOVER"} }, []string{"exit 77: the user lacks"}},
		"one replica is left": {
			runningSite("a"), func(s *site) { delete(s.server["a"].info, "slave1") }, []string{handOver, "warning: too few other servers"},
		},
		"no replica may be promoted": {runningSite("a"), func(s *site) {
			s.sentinel["a"].view.Replicas[0]["slave-priority"] = "0"
			s.sentinel["a"].view.Replicas[1]["flags"] = "s_down"
		}, []string{"wait: sentinel-a knows no connected replica"}},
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
		"a wrong name": {freshSite("a"), nil, []string{"exit 77: no Sentinel monitors mymaster"}},
	})
}

// Behind NAT, the Sentinels know this host by an address that it lacks.
func TestSwitchRecognizesThePrimaryOnLoopback(t *testing.T) {
	s := runningSite("d")
	r := s.report()
	local := r.servers["10.0.0.1:6379"]
	local.label = "redis on loopback"
	local.isLocal = true
	r.servers["127.0.0.1:6379"] = local
	if got, want := describe(planSwitch(r, s.want, false)), "redis on loopback: hand over to a replica"; got != want {
		t.Errorf("the plan is %q, want %q", got, want)
	}
}
