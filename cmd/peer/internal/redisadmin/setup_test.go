package redisadmin

import (
	"slices"
	"testing"

	"github.com/peerhq/peer/internal/base/sentinelview"
)

func TestSetupPlan(t *testing.T) {
	secure := func(h string, more ...string) []string {
		return append([]string{"sentinel-" + h + ": require the password", "sentinel-" + h + ": stop monitoring"}, more...)
	}
	first := secure("a", "redis-a: turn on the append-only file", "redis-a: save every write", "redis-a: start a full sync", "redis-a: require and use the password",
		"redis-a: listen on all", "sentinel-a: monitor the primary at 10.0.0.1:6379")
	join := secure("c", "redis-c: turn on the append-only file", "redis-c: save every write", "redis-c: start a full sync", "redis-c: require and use the password",
		"redis-c: follow the primary at 10.0.0.1:6379", "redis-c: listen on all", "sentinel-c: monitor the primary at 10.0.0.1:6379")
	refused := func(text string) []string { return []string{"warning: sentinel-", text} } // the Sentinel is still open
	done := []string{"done: 10.0.0.1:6379"}
	addData := func(h string) func(*site) { return func(s *site) { s.server[h].info["db3"] = "keys=1" } }
	replacement := func(h string) *site {
		s := runningSite(h)
		s.reinstall(h)
		return s
	}
	// unmonitored has the servers of a running cluster, but no Sentinel monitors them.
	unmonitored := func(h string) *site {
		s := runningSite(h)
		s.eachSentinel(func(n *node) { n.view = sentinelview.View{} })
		return s
	}
	byHand := func(s *site) {
		for _, server := range s.server {
			server.config["appendfsync"] = "everysec"
			server.config["masterauth"] = ""
		}
	}
	adoptByHand := func(s *site) { byHand(s); s.want.adopt = true }
	misspellC := func(s *site) {
		s.turnOff("c")
		s.server["a"].info["slave1"] = "ip=10.0.0.9,port=6379,state=online,offset=1,lag=0"
	}
	addFourthReplica := func(s *site) { s.server["a"].info["slave2"] = "ip=10.0.0.4,port=6379,state=online,offset=1,lag=0" }
	addSentinel := func(flags string) func(*site) {
		return func(s *site) {
			for _, h := range []string{"b", "c"} {
				view := &s.sentinel[h].view
				view.Others = append(view.Others, sentinelview.Instance{"ip": "10.0.0.4", "runid": "d", "flags": flags})
			}
		}
	}
	checkPlans(t, func(s *site) plan { return planSetup(s.report(), s.want) }, map[string]planCase{
		"the first host becomes the primary": {freshSite("a"), nil, first},
		"the others wait for it":             {freshSite("b"), nil, secure("b", "wait: there is no primary yet; run this command on 10.0.0.1")},
		"silence is no proof":                {freshSite("a"), func(s *site) { s.turnOff("c") }, secure("a", "wait: sentinel-c does not respond")},
		"a refused connection is no proof":   {freshSite("a"), func(s *site) { s.sentinel["c"] = &node{err: errRefused} }, secure("a", "wait: sentinel-c")},
		"another host has data": {
			freshSite("a"), func(s *site) { s.server["b"] = &node{info: map[string]string{"role": "master", "db0": "keys=1"}} }, []string{"exit 77: redis-b has data, so it must"},
		},
		"data needs --adopt":  {freshSite("a"), addData("a"), refused("exit 77: redis-a has data or clients")},
		"clients need it too": {freshSite("a"), func(s *site) { s.server["a"].clients = 1 }, refused("exit 77: redis-a has data or clients")},
		"--adopt":             {freshSite("a"), func(s *site) { addData("a")(s); s.want.adopt = true }, first},
		"--adopt on the second host": {
			freshSite("b"), func(s *site) { addData("b")(s); s.want.adopt = true }, []string{"exit 77: redis-b has data, so it must become the primary"},
		},
		"two hosts have data": {freshSite("a"), func(s *site) {
			addData("a")(s)
			s.want.adopt = true
			s.server["b"] = &node{info: map[string]string{"role": "master", "db0": "keys=1"}}
		}, []string{"exit 77: redis-b has data, and so does this host"}},
		"a primary with replicas is adopted": {
			unmonitored("a"), adoptByHand, []string{"redis-a: save every write", "redis-a: require and use", "sentinel-a: monitor the primary at 10.0.0.1:6379"},
		},
		"its replica waits for that": {unmonitored("b"), adoptByHand, []string{"wait: there is no primary yet; run this command on 10.0.0.1"}},
		"and needs --adopt too":      {unmonitored("b"), byHand, []string{"exit 77: redis-b has data or clients: to keep it as a replica, pass --adopt"}},
		"and then joins with its copy": {runningSite("b"), func(s *site) {
			adoptByHand(s)
			s.server["b"].info["master_host"] = "host-a"
		}, []string{"redis-b: save every write", "redis-b: require and use", "redis-b: follow the primary at 10.0.0.1:6379"}},
		"a primary that is not listed first stays": {unmonitored("b"), func(s *site) {
			s.server["a"].info["role"] = "slave"
			s.server["b"].info["role"] = "master"
		}, []string{"sentinel-b: monitor the primary at 10.0.0.2:6379"}},
		"an empty server does not get the replicas of its predecessor": {
			unmonitored("a"), func(s *site) { s.reinstall("a") }, []string{"exit 77: redis-b has data from a primary at 10.0.0.1, and has not synced"},
		},
		"a replica of a lost primary": {unmonitored("a"), func(s *site) {
			s.server["a"].info["role"] = "slave"
			s.server["a"].info["master_host"] = "10.0.0.9"
		}, []string{"exit 77: redis-a is a replica of 10.0.0.9"}},
		"cloned Sentinels": {
			freshSite("a"), func(s *site) { s.sentinel["c"].id = "new-b" }, refused("exit 77: the Sentinels on 10.0.0.2 and 10.0.0.3 have the same ID"),
		},
		"nothing is saved before the append-only file is complete": {freshSite("a"), func(s *site) {
			s.server["a"].config["appendonly"] = "yes"
			s.server["a"].info["aof_rewrite_in_progress"] = "1"
		}, secure("a", "wait: redis-a is writing its append-only file")},
		"data that is still loading": {
			freshSite("a"), func(s *site) { s.server["a"].info["loading"] = "1" }, []string{"warning: sentinel-a", "wait: redis-a is loading"},
		},

		"TLS":                    {freshSite("a"), func(s *site) { s.want.usesTLS = true }, refused("exit 78: this command does not set up TLS")},
		"an ACL user":            {freshSite("a"), func(s *site) { s.want.usesUsers = true }, refused("exit 78: this command does not set up ACL users")},
		"another number":         {freshSite("a"), func(s *site) { s.want.servers = 5 }, refused("exit 78: redis.url lists 3 hosts, but locks count 5 servers")},
		"no password":            {freshSite("a"), func(s *site) { s.want.sentinelPassword = "" }, refused("exit 78: redis.sentinel_password_file is missing")},
		"a password with quotes": {freshSite("a"), func(s *site) { s.want.password = `a"b` }, refused("exit 78: the password in redis.password_file")},
		"a cache":                {freshSite("a"), func(s *site) { s.server["a"].config["maxmemory-policy"] = "allkeys-lru" }, refused("exit 77: redis-a evicts")},
		"Redis 6.0":              {freshSite("a"), func(s *site) { s.server["a"].info["redis_version"] = "6.0.16" }, refused("exit 77: redis-a has version")},
		"no Redis":               {freshSite("a"), func(s *site) { s.server["a"] = &node{err: errRefused} }, refused("exit 69: redis-a does not respond")},
		"a first sync is running": {runningSite("c"), func(s *site) {
			s.server["c"].listens = false
			s.server["c"].info["master_link_status"] = "down"
		}, []string{"wait: redis-c is copying the data"}},
		"the first sync has ended": {runningSite("c"), func(s *site) { s.server["c"].listens = false }, []string{"redis-c: listen on all"}},
		"a Sentinel on loopback":   {freshSite("a"), func(s *site) { s.sentinel["a"].listens = false }, refused("exit 77: sentinel-a does not listen")},
		"somebody else's Sentinel": {
			freshSite("a"), func(s *site) { s.sentinel["a"].watched = []string{"shop"} }, refused("exit 77: sentinel-a already monitors shop"),
		},

		"a running primary needs no change": {runningSite("a"), nil, done},
		"nor does a replica":                {runningSite("b"), nil, done},
		"nor one that rewrites its file":    {runningSite("b"), func(s *site) { s.server["b"].info["aof_rewrite_in_progress"] = "1" }, done},
		"a host that is down is not forgotten": {
			runningSite("b"), func(s *site) { s.turnOff("c"); addSentinel("s_down")(s) }, slices.Concat([]string{"warning: 10.0.0.3 is down"}, done),
		},
		"a replaced host is, by one Sentinel at a time": {runningSite("b"), addSentinel("s_down"), []string{"sentinel-b: forget"}},
		"a fourth Sentinel":                             {runningSite("b"), addSentinel(""), []string{"wait: sentinel-b hears from a Sentinel at 10.0.0.4"}},
		"a fourth server":                               {runningSite("b"), addFourthReplica, []string{"wait: the primary has a replica at 10.0.0.4"}},
		"a Sentinel without auth-pass": {
			runningSite("b"), func(s *site) { s.sentinel["b"].view.Master["flags"] = "s_down" }, []string{"sentinel-b: log in"},
		},
		"two primaries": {runningSite("b"), func(s *site) {
			s.server["b"].info["role"] = "master"
			s.sentinel["b"].view = sentinelview.View{Primary: "10.0.0.2:6379", Master: instanceOf("b", redisPort)}
		}, []string{"wait: the Sentinels name two primaries"}},
		"a former primary that has just booted": {runningSite("b"), func(s *site) {
			s.server["b"].info["role"] = "master"
			s.server["b"].info["master_replid"] = "restarted"
			delete(s.server["b"].info, "master_host")
		}, []string{"wait: Sentinel has not yet made redis-b a replica"}},

		"the same at a new address": {runningSite("b"), func(s *site) {
			s.server["b"].info["role"] = "master"
			delete(s.server["b"].info, "master_host")
			s.eachSentinel(func(n *node) { n.view.Replicas[0]["ip"] = "10.0.0.12" })
		}, []string{"exit 77: redis-b has been set up before, but the Sentinels know no server at 10.0.0.2: if this host's address has changed"}},
		"Redis's default sync delay": {
			runningSite("b"), func(s *site) { s.server["b"].config["repl-diskless-sync-delay"] = "5" }, []string{"redis-b: start a full sync after 2 seconds"},
		},
		"a chosen sync delay": {runningSite("b"), func(s *site) { s.server["b"].config["repl-diskless-sync-delay"] = "10" }, done},
		"a killed switch has suspended the pings": {
			runningSite("b"), func(s *site) { s.server["a"].config[pingPeriod] = "1717000010" }, []string{"redis-a: restore its settings"},
		},
		"a chosen period for pings": {runningSite("b"), func(s *site) { s.server["a"].config[pingPeriod] = "2000000000" }, done},
		"a cluster has shrunk": {
			runningSite("b"), func(s *site) { s.sentinel["c"].view.Master["quorum"] = "3" }, []string{"sentinel-c: lower the quorum to 2"},
		},
		"a server is firewalled": {
			runningSite("b"), func(s *site) { s.server["c"] = &node{err: errSilent} }, slices.Concat([]string{"warning: redis-c does not respond (i/o timeout)"}, done),
		},
		"a misspelt name": {runningSite("b"), misspellC, []string{"wait: redis.url lists 10.0.0.3, which does not respond"}},
		"Valkey beside Redis": {
			runningSite("b"), func(s *site) { s.server["c"].info["valkey_version"] = "9.1.0" }, slices.Concat([]string{"warning: the servers' versions differ"}, done),
		},

		"a replacement joins":        {replacement("c"), nil, join},
		"but not as a fourth server": {replacement("c"), addFourthReplica, secure("c", "wait: the primary has a replica at 10.0.0.4")},
		"and not with data": {
			replacement("c"), func(s *site) { addData("c")(s); s.want.adopt = true }, []string{"exit 77: redis-c has data, which it would lose"},
		},
		"nor with another password": {
			replacement("c"), func(s *site) { s.sentinel["a"] = &node{err: errPassword, denied: true} }, refused("exit 77: 10.0.0.1 uses another password"),
		},
		"the primary's replacement waits for the failover": {replacement("a"), nil, secure("a", "wait: sentinel-b names the primary 10.0.0.1:6379, but")},
		"an empty server listens at the primary's address": {replacement("a"), func(s *site) {
			s.sentinel["b"].view.Master["runid"] = "new-a"
		}, []string{"exit 77: redis-a is at the primary's address, but has no password"}},

		"an unlisted host":      {runningSite("d"), func(s *site) { s.want.usesTLS = true }, slices.Concat([]string{"warning: redis.url does not list"}, done)},
		"with an open Sentinel": {runningSite("d"), func(s *site) { s.openStray = true }, []string{"exit 77: redis.url does not list this host, but"}},
	})
}
