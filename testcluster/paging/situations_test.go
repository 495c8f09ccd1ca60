package paging

import (
	"fmt"
	"time"

	"github.com/peerhq/peer/testcluster"
)

const (
	minute = time.Minute
	day    = 24 * time.Hour
)

// The titles of the dashboard's tiles.
const (
	notOK            = "Agents that report NOT OK"
	notReady         = "Agents that are not ready"
	membersFailed    = "Members failed or not seen"
	servicesDown     = "Services down"
	servicesDegraded = "Services degraded"
	withoutLocks     = "Agents without locks"
	electionsFailing = "Elections failing"
	jobsFailing      = "Jobs failed or overdue"
)

var (
	discovered = monitoring{discovered: true}
	staysGreen = tiles{}

	// redisOutage names only the leader's host as losing a lock.
	redisOutage = []alert{
		fires(2*minute, "critical PeerRedisDown cluster=east instance=a"),
		fires(2*minute, "critical PeerRedisDown cluster=east instance=b"),
		fires(2*minute, "critical PeerRedisDown cluster=east instance=c"),
		firesAndResolves(minute, "warning PeerLockLost cluster=east instance=c"),
	}
	split = []alert{
		fires(4*minute, "critical PeerClusterSplit cluster=east"),
		fires(7*minute, "warning PeerMemberFailed cluster=east"),
	}
	eastDown = []alert{
		fires(2*minute, "critical PeerClusterDown cluster=east"),
		fires(6*minute, "warning PeerAgentDown cluster=east instance=a"),
		fires(6*minute, "warning PeerAgentDown cluster=east instance=b"),
		fires(6*minute, "warning PeerAgentDown cluster=east instance=c"),
	}
)

var faults = []situation{
	{
		name:   "agent killed",
		before: (*site).elect,
		then:   func(s *site) { s.c.Kill() },
		alerts: []alert{
			fires(6*minute, "warning PeerAgentDown cluster=east instance=c"),
			fires(6*minute, "warning PeerMemberFailed cluster=east"),
		},
		tiles: tiles{notOK: 2, membersFailed: 1},
	},
	{
		name:   "host dies with its collector",
		then:   powerOffWithCollector,
		alerts: []alert{fires(6*minute, "warning PeerMemberFailed cluster=east")},
		tiles:  tiles{notOK: 2, membersFailed: 1},
	},
	{
		name:   "Redis down",
		before: (*site).elect,
		then:   func(s *site) { s.redis.Kill() },
		alerts: redisOutage,
		tiles:  tiles{notOK: 3, withoutLocks: 3, electionsFailing: 1},
	},
	{
		name: "Redis down for three minutes",
		then: func(s *site) {
			s.redis.Cut()
			s.Sleep(3 * minute)
			s.redis.Heal()
		},
		alerts: []alert{
			firesAndResolves(2*minute, "critical PeerRedisDown cluster=east instance=a"),
			firesAndResolves(2*minute, "critical PeerRedisDown cluster=east instance=b"),
			firesAndResolves(2*minute, "critical PeerRedisDown cluster=east instance=c"),
		},
	},
	{
		name:   "Redis refuses the password",
		before: (*site).elect,
		then:   func(s *site) { s.redis.Mini().RequireAuth("another") },
		alerts: redisOutage,
	},
	{
		name:   "Redis frozen",
		before: (*site).elect,
		then:   func(s *site) { s.redis.Pause() },
		alerts: redisOutage,
	},
	{
		// The leader can still renew its lock. The standbys' renewals can delay their alerts.
		name:   "Redis full under an election",
		before: (*site).elect,
		then:   (*site).fillRedis,
		alerts: []alert{
			fires(10*minute, "critical PeerRedisDown cluster=east instance=a"),
			fires(10*minute, "critical PeerRedisDown cluster=east instance=b"),
		},
	},
	{
		name: "Redis full, and a job tries after two minutes",
		then: func(s *site) {
			s.fillRedis()
			s.Sleep(2 * minute)
			if s.b.runJob("backup", 0, day) == nil {
				s.Fatal("the job got its lock from a full Redis")
			}
		},
		alerts: []alert{fires(4*minute, "critical PeerRedisDown cluster=east instance=b")},
	},
	{
		name:   "partition",
		then:   cutOffC,
		alerts: split,
	},
	{
		name:       "partition, scraped every minute",
		monitoring: monitoring{interval: minute},
		then:       cutOffC,
		alerts:     split,
	},
	{
		// The other side sees in Redis that the leader still runs.
		name:   "partition cuts off the leader",
		before: (*site).elect,
		then:   cutOffC,
		alerts: split,
	},
	{
		name: "service down",
		then: func(s *site) { stopEverywhere(s, "web") },
		alerts: []alert{
			fires(2*minute, "critical PeerServiceDown cluster=east name=web"),
			fires(9*minute, "warning PeerServiceDegraded cluster=east name=web"),
		},
		tiles: tiles{notOK: 3, servicesDown: 1},
	},
	{
		name:   "second service down four minutes later",
		before: func(s *site) { s.b.register("payments") },
		then: func(s *site) {
			stopEverywhere(s, "web")
			s.Sleep(4 * minute)
			s.b.stopServer("payments")
		},
		alerts: []alert{
			fires(2*minute, "critical PeerServiceDown cluster=east name=web"),
			fires(6*minute, "critical PeerServiceDown cluster=east name=payments"),
			fires(9*minute, "warning PeerServiceDegraded cluster=east name=web"),
			fires(13*minute, "warning PeerServiceDegraded cluster=east name=payments"),
		},
		tiles: tiles{notOK: 3, servicesDown: 2},
	},
	{
		name:   "only host of a service lost",
		before: billingOnlyOnC,
		then:   func(s *site) { s.c.PowerOff() },
		alerts: []alert{
			fires(2*minute, "critical PeerServiceDown cluster=east name=billing"),
			fires(6*minute, "warning PeerAgentDown cluster=east instance=c"),
			fires(6*minute, "warning PeerMemberFailed cluster=east"),
		},
		tiles: tiles{notOK: 2, membersFailed: 1, servicesDown: 1},
	},
	{
		name:       "only host of a service lost, ephemeral and discovered",
		monitoring: discovered,
		ephemeral:  true,
		before:     billingOnlyOnC,
		then:       func(s *site) { s.c.PowerOff() },
		alerts:     []alert{fires(3*minute, "critical BillingMissing job=peer service=billing")},
	},
	{
		name:       "only host of a service stopped cleanly, discovered",
		monitoring: discovered,
		before:     billingOnlyOnC,
		then:       func(s *site) { s.c.Stop() },
		alerts: []alert{
			fires(2*minute, "critical BillingMissing job=peer service=billing"),
			fires(2*minute, "critical PeerServiceDown cluster=east name=billing"),
			fires(11*minute, "warning PeerMemberNotReturned cluster=east"),
		},
	},
	{
		name: "all announced instances crash",
		before: func(s *site) {
			for _, h := range s.hosts() {
				h.deregister("billing")
				h.announce("billing")
			}
		},
		then: func(s *site) {
			for _, h := range s.hosts() {
				h.crashAnnouncer()
			}
		},
		alerts: []alert{
			fires(2*minute, "critical PeerServiceDown cluster=east name=billing"),
			fires(9*minute, "warning PeerServiceDegraded cluster=east name=billing"),
		},
	},
	{
		name: "half of the announced instances crash",
		before: func(s *site) {
			s.b.announce("api")
			s.c.announce("api")
		},
		then:   func(s *site) { s.c.crashAnnouncer() },
		alerts: []alert{firesAndResolves(9*minute, "warning PeerServiceDegraded cluster=east name=api")},
	},
	{
		name:   "leader keeps crashing",
		before: (*site).elect,
		then:   func(s *site) { close(s.crashes) },
		alerts: []alert{
			fires(2*minute, "critical PeerElectionDown cluster=east name=scheduler"),
			fires(2*minute, "warning PeerLeaderFlaps cluster=east name=scheduler"),
		},
		tiles: tiles{notOK: 3, electionsFailing: 1},
	},
	{
		name:   "no candidates left",
		before: (*site).elect,
		then: func(s *site) {
			for _, h := range s.hosts() {
				h.stopCandidate()
			}
		},
		alerts: []alert{fires(2*minute, "critical PeerElectionDown cluster=east name=scheduler")},
		tiles:  tiles{electionsFailing: 1},
	},
	{
		name:   "job failed",
		then:   func(s *site) { s.must(s.b.runJob("backup", 1, day)) },
		alerts: []alert{fires(minute, "warning PeerJobFailed cluster=east name=backup")},
		tiles:  tiles{jobsFailing: 1},
	},
	{
		name:   "job missed, due after a minute",
		then:   func(s *site) { s.must(s.b.runJob("backup", 0, minute)) },
		alerts: []alert{fires(2*minute, "warning PeerJobOverdue cluster=east name=backup")},
		tiles:  tiles{jobsFailing: 1},
	},
	{
		name:   "all agents dead",
		then:   killAgents,
		alerts: eastDown,
	},
	{
		name:       "all agents dead, discovered",
		monitoring: discovered,
		then:       killAgents,
		alerts:     eastDown,
	},
	{
		name: "all agents dead in one of two clusters",
		before: func(s *site) {
			x := s.startHost("west", "x")
			s.startHost("west", "y", x.Addr())
		},
		then:   killAgents,
		alerts: eastDown,
	},
	{
		name:   "target list empty",
		then:   func(s *site) { s.prometheus.loseAgents() },
		alerts: []alert{fires(2*minute, "critical PeerClusterDown")},
	},
	{
		name: "several faults at once",
		before: func(s *site) {
			s.elect()
			s.b.register("payments")
		},
		then: func(s *site) {
			s.c.PowerOff()
			s.b.stopServer("web")
			s.b.stopServer("payments")
			s.must(s.b.runJob("backup", 1, day))
			s.must(s.a.runJob("report", 0, minute))
			close(s.crashes)
		},
		alerts: []alert{
			fires(2*minute, "critical PeerElectionDown cluster=east name=scheduler"),
			fires(2*minute, "critical PeerServiceDown cluster=east name=payments"),
			fires(minute, "warning PeerJobFailed cluster=east name=backup"),
			fires(2*minute, "warning PeerJobOverdue cluster=east name=report"),
			fires(3*minute, "warning PeerLeaderFlaps cluster=east name=scheduler"),
			fires(6*minute, "warning PeerAgentDown cluster=east instance=c"),
			fires(6*minute, "warning PeerMemberFailed cluster=east"),
			fires(9*minute, "warning PeerServiceDegraded cluster=east name=payments"),
			fires(9*minute, "warning PeerServiceDegraded cluster=east name=web"),
		},
		tiles: tiles{notOK: 2, membersFailed: 1, servicesDown: 1, servicesDegraded: 1, electionsFailing: 1, jobsFailing: 2},
	},
}

var ordinaryWork = []situation{
	{
		name:   "healthy",
		before: (*site).elect,
		then:   func(s *site) { s.must(s.b.runJob("backup", 0, day)) },
		tiles:  staysGreen,
	},
	{
		name:   "rolling restart of agents",
		before: (*site).elect,
		then: func(s *site) {
			for _, h := range s.hosts() {
				h.Stop()
				s.Sleep(2 * time.Second)
				h.boot()
				s.Sleep(40 * time.Second)
			}
		},
	},
	{
		name:   "drained reboot of three minutes",
		before: (*site).elect,
		then:   rebootC,
	},
	{
		name:       "drained reboot of three minutes, discovered",
		monitoring: discovered,
		before:     (*site).elect,
		then:       rebootC,
	},
	{
		// The host stays in the fixed list of targets.
		name: "peer leave",
		then: func(s *site) { s.c.Leave() },
		alerts: []alert{
			fires(6*minute, "warning PeerAgentDown cluster=east instance=c"),
			fires(11*minute, "warning PeerMemberNotReturned cluster=east"),
		},
	},
	{
		name:   "the only host of a service restarts its agent for 20 seconds",
		before: billingOnlyOnC,
		then: func(s *site) {
			s.c.Stop()
			s.Sleep(20 * time.Second)
			s.c.boot()
		},
	},
	{
		name:       "ephemeral host lost, discovered",
		monitoring: discovered,
		ephemeral:  true,
		then:       func(s *site) { s.c.PowerOff() },
		tiles:      staysGreen,
	},
	{
		name:      "ephemeral host lost with its collector",
		ephemeral: true,
		then:      powerOffWithCollector,
		tiles:     staysGreen,
	},
	{
		name:   "two deploys and a handover",
		before: (*site).elect,
		then: func(s *site) {
			deploy(s)
			s.Sleep(2 * minute)
			deploy(s)
			s.handOver()
		},
	},
	{
		// Redis refuses connections for a while, and keeps its data.
		name:   "Redis restart of five seconds",
		before: (*site).elect,
		then: func(s *site) {
			s.Sleep(step - 4*time.Second) // so that a scrape falls into the outage
			s.redis.Cut()
			s.Sleep(5 * time.Second)
			s.redis.Heal()
		},
	},
	{
		name:       "agents scraped twice",
		monitoring: monitoring{discovered: true, twice: true},
		then:       func(*site) {},
		tiles:      staysGreen,
	},
	{
		name:       "rollout replaces every pod in five minutes",
		monitoring: discovered,
		ephemeral:  true,
		before:     addThreeHosts,
		then:       replaceEveryHost,
	},
	{
		name:       "rollout replaces every pod in five minutes, scraped every minute",
		monitoring: monitoring{discovered: true, interval: minute},
		ephemeral:  true,
		before:     addThreeHosts,
		then:       replaceEveryHost,
	},
}

func cutOffC(s *site) { s.Cut([]*testcluster.Node{s.a.Node, s.b.Node}, []*testcluster.Node{s.c.Node}) }

func powerOffWithCollector(s *site) {
	s.prometheus.loseCollector(s.c)
	s.c.PowerOff()
}

func killAgents(s *site) {
	for _, h := range s.hosts() {
		h.Kill()
	}
}

func stopEverywhere(s *site, service string) {
	for _, h := range s.hosts() {
		h.stopServer(service)
	}
}

func billingOnlyOnC(s *site) {
	s.a.deregister("billing")
	s.b.deregister("billing")
}

// rebootC drains the leader's host, and switches it off for three minutes.
func rebootC(s *site) {
	s.must(s.c.Client().Drain(s.Context(), "", "reboot"))
	s.Sleep(10 * time.Second)
	s.c.stopCandidate()
	s.c.Stop()
	s.Sleep(3 * minute)
	s.c.boot()
	s.Sleep(10 * time.Second)
	s.c.campaign()
	s.must(s.c.Client().Undrain(s.Context(), ""))
}

// deploy restarts web and the candidate on one host after another.
func deploy(s *site) {
	for _, h := range s.hosts() {
		h.stopServer("web")
		h.stopCandidate()
		s.Sleep(35 * time.Second) // long enough for the instance to become critical
		h.startServer("web")
		h.campaign()
		s.Sleep(25 * time.Second)
	}
}

func addThreeHosts(s *site) {
	for _, name := range []string{"d", "e", "f"} {
		s.startHost("east", name, s.a.Addr())
	}
}

// replaceEveryHost starts a host with a new name and then stops an old one, until all are new.
func replaceEveryHost(s *site) {
	const overlap = 10 * time.Second
	old := s.prometheus.listHosts()
	for i, h := range old {
		s.startHost("east", fmt.Sprint("new-", i), h.Addr())
		s.Sleep(overlap)
		h.Stop()
		s.Sleep(5*minute/time.Duration(len(old)) - overlap)
	}
}
