package paging

import (
	"slices"
	"time"

	"github.com/peerhq/peer/testcluster"
)

const (
	paymentsDown = "critical PeerServiceDown cluster=east name=payments"
	memberFailed = "warning PeerMemberFailed cluster=east"
)

// minorities has agents that see few others. They must be believed only if the others are really gone.
var minorities = []situation{
	{
		name:   "idle host cut off",
		before: idleB,
		then:   cutOffB,
		alerts: split,
	},
	{
		name:       "idle host cut off, scraped every minute",
		monitoring: monitoring{interval: minute},
		before:     idleB,
		then:       cutOffB,
		alerts:     split,
	},
	{
		name:   "idle host cut off for eight minutes",
		before: idleB,
		then: func(s *site) {
			cutOffB(s)
			s.Sleep(8*minute - 5*time.Second) // so that a scrape follows the merge closely
			s.Heal()
		},
		alerts: []alert{firesAndResolves(4*minute, "critical PeerClusterSplit cluster=east"), firesAndResolves(7*minute, memberFailed)},
	},
	{
		name:   "idle host cut off, and a service down ten minutes later",
		before: idleB,
		then: func(s *site) {
			cutOffB(s)
			s.Sleep(10 * minute)
			s.a.stopServer("web")
			s.c.stopServer("web")
		},
		alerts: append(slices.Clone(split), fires(12*minute, "critical PeerServiceDown cluster=east name=web")),
	},
	{
		name:   "service down, and then every host cut off",
		before: func(s *site) { s.a.register("payments") },
		then: func(s *site) {
			s.a.stopServer("payments")
			s.Sleep(3 * minute)
			cutOffB(s)
			s.Cut([]*testcluster.Node{s.a.Node}, []*testcluster.Node{s.c.Node})
		},
		alerts: []alert{
			fires(2*minute, paymentsDown),
			fires(9*minute, "warning PeerServiceDegraded cluster=east name=payments"),
			fires(7*minute, "critical PeerClusterSplit cluster=east"),
			fires(10*minute, memberFailed),
		},
	},
	{
		name:   "two of three hosts lost",
		before: func(s *site) { s.b.register("payments") },
		then: func(s *site) {
			s.b.PowerOff()
			s.c.PowerOff()
		},
		alerts: []alert{
			fires(2*minute, paymentsDown),
			fires(7*minute, memberFailed),
			fires(6*minute, "warning PeerAgentDown cluster=east instance=b"),
			fires(6*minute, "warning PeerAgentDown cluster=east instance=c"),
		},
	},
	{
		// The dead agents count as scraped for another 90 seconds.
		name:   "two of three hosts lost with their collectors",
		before: func(s *site) { s.b.register("payments") },
		then: func(s *site) {
			s.prometheus.loseCollector(s.b)
			s.b.PowerOff()
			powerOffWithCollector(s)
		},
		alerts: []alert{fires(3*minute, paymentsDown), fires(7*minute, memberFailed)},
	},
	{
		name:       "one of two hosts lost with its collector",
		monitoring: discovered,
		before: func(s *site) {
			s.retire(s.b)
			s.c.register("payments")
		},
		then:   powerOffWithCollector,
		alerts: []alert{fires(2*minute, paymentsDown), fires(7*minute, memberFailed)},
	},
	{
		name:       "service down on the only host",
		monitoring: discovered,
		before: func(s *site) {
			s.retire(s.b)
			s.retire(s.c)
			s.a.register("payments")
		},
		then:   func(s *site) { s.a.stopServer("payments") },
		alerts: []alert{fires(2*minute, paymentsDown), fires(9*minute, "warning PeerServiceDegraded cluster=east name=payments")},
	},
}

// retire removes h from the cluster for good.
func (s *site) retire(h *host) {
	h.Leave()
	s.must(s.a.Client().Forget(s.Context(), h.Name))
}

// idleB leaves b with no service, as a standby of the election.
func idleB(s *site) {
	s.elect()
	s.b.deregister("web")
	s.b.deregister("billing")
}

func cutOffB(s *site) { s.Cut([]*testcluster.Node{s.a.Node, s.c.Node}, []*testcluster.Node{s.b.Node}) }
