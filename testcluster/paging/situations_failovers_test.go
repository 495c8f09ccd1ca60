package paging

import (
	"context"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/base/retry"
)

const (
	// sentinelFailover is Sentinel's default timeout, and a few seconds for its election.
	sentinelFailover = 35 * time.Second
	jobTTL           = 5 * minute // the default of `peer job`
	slowReboot       = 10 * minute
)

// leaderLostLock is true of any outage that outlasts the leader's time to live. It is only a warning.
var leaderLostLock = firesAndResolves(minute, "warning PeerLockLost cluster=east instance=c")

// failovers has Redis on three servers, with redis.majority_of.
var failovers = []situation{
	{
		name: "failover in seven seconds", majority: true,
		before: (*site).elect,
		then:   func(s *site) { s.failOver(7 * time.Second) },
	},
	{
		name: "failover with Sentinel's default timeout", majority: true,
		before: (*site).elect,
		then:   func(s *site) { s.failOver(sentinelFailover) },
		alerts: []alert{leaderLostLock},
		tiles:  tiles{notOK: 0},
	},
	{
		// Together with the pause, locks are unavailable for longer than PeerRedisDown waits.
		name: "slow failover", majority: true,
		before: (*site).elect,
		then: func(s *site) {
			s.Sleep(step - 6*time.Second) // so that five scrapes find no locks
			s.failOver(55 * time.Second)
		},
		alerts: []alert{leaderLostLock},
	},
	{
		name: "failover under an election with a time to live of four minutes, which then changes leaders", majority: true,
		before: func(s *site) {
			s.electionTTL = 4 * minute
			s.elect()
		},
		then: func(s *site) {
			s.failOver(sentinelFailover)
			s.c.stopCandidate()
			s.Sleep(s.electionTTL + 10*time.Second)
			s.leader()
		},
		tiles: tiles{notOK: 0},
	},
	{
		name: "failover under a job that runs every minute", majority: true,
		before: runJobEveryMinute,
		then:   func(s *site) { s.failOver(sentinelFailover) },
		tiles:  tiles{jobsFailing: 0},
	},
	{
		name: "job does not return after a failover", majority: true,
		then: func(s *site) {
			s.must(s.b.runJob("orders", 0, 2*minute))
			s.failOver(sentinelFailover)
		},
		alerts: []alert{fires(7*minute, "warning PeerJobOverdue cluster=east name=orders")},
	},
	{
		name: "leader keeps crashing after a failover", majority: true,
		before: (*site).elect,
		then: func(s *site) {
			s.failOver(0)
			close(s.crashes)
		},
		alerts: []alert{
			fires(3*minute, "critical PeerElectionDown cluster=east name=scheduler"),
			fires(3*minute, "warning PeerLeaderFlaps cluster=east name=scheduler"),
		},
	},
	{
		name: "old primary never returns", majority: true,
		then:   func(s *site) { s.losePrimary(7 * time.Second) },
		alerts: []alert{fires(16*minute, "warning PeerRedisNotRedundant cluster=east")},
	},
	{
		name: "one replica lost", majority: true,
		before: (*site).elect,
		then:   func(s *site) { s.replication.SetReplicas(1) },
		alerts: []alert{fires(16*minute, "warning PeerRedisNotRedundant cluster=east")},
		tiles:  staysGreen,
	},
	{
		name: "majority lost", majority: true,
		before: (*site).elect,
		then:   func(s *site) { s.replication.SetReplicas(0) },
		alerts: redisOutage,
		tiles:  tiles{notOK: 3, withoutLocks: 3, electionsFailing: 1},
	},
	{
		name: "majority lost while no lock is held", majority: true,
		then:   func(s *site) { s.replication.SetReplicas(0) },
		alerts: redisOutage[:3],
	},
	{
		name: "new primary every ten seconds", majority: true,
		then: func(s *site) {
			for range watched / (10 * time.Second) {
				s.replication.Promote()
				s.Sleep(10 * time.Second)
			}
		},
		alerts: []alert{
			fires(4*minute, "critical PeerRedisDown cluster=east instance=a"),
			fires(4*minute, "critical PeerRedisDown cluster=east instance=b"),
			fires(4*minute, "critical PeerRedisDown cluster=east instance=c"),
		},
	},
}

// failOver is losePrimary, but the old primary returns as a replica after a slow reboot.
func (s *site) failOver(outage time.Duration) {
	s.losePrimary(outage)
	time.AfterFunc(slowReboot, func() { s.replication.SetReplicas(2) })
}

// losePrimary makes the primary vanish, and a replica take over after the outage.
func (s *site) losePrimary(outage time.Duration) {
	s.redis.Stall()
	s.Sleep(outage)
	s.replication.Promote()
	s.replication.SetReplicas(1)
	s.redis.Heal()
	s.redis.Reset()
}

// runJobEveryMinute stands in for `peer job --expect 2m` under cron. A run that cannot get its lock is
// skipped.
func runJobEveryMinute(s *site) {
	ctx, stop := context.WithCancel(s.Context())
	var cron sync.WaitGroup
	s.Cleanup(func() {
		stop()
		cron.Wait()
	})
	client := s.b.Client()
	cron.Go(func() {
		for retry.Sleep(ctx, minute) {
			lease, err := client.Acquire(ctx, "orders", api.LockOptions{TTL: jobTTL})
			if err != nil {
				continue
			}
			report := api.RunReport{Lease: lease.Lease, Kind: "periodic", Outcome: api.RunExited, ExpectMS: (2 * minute).Milliseconds()}
			_ = client.RecordRun(ctx, "orders", report) // a failure makes the job overdue, which fails the test
			_ = client.Release(ctx, lease)
		}
	})
}
