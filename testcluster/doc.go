// Package testcluster runs end-to-end tests on clusters of agents. This one kills one of three, and
// checks that the others stop selecting it. It runs in virtual time, and takes a fraction of a second:
//
//	func Test(t *testing.T) {
//		testcluster.Virtual(t, func(w *testcluster.World) {
//			nodes := w.StartMany(3)
//			w.Whole(nodes, 10*time.Second) // waits until they have converged
//			nodes[2].Kill()
//			w.AllSee(nodes[:2], nodes[2].Name, "failed", time.Second)
//			w.Rotation(nodes[0], nodes[:2])
//		})
//	}
//
// A scenario is written once against a [World], which is a test environment: virtual time, loopback,
// or real binaries. The packages in internal/testkit provide the network, disk and Redis, and do not
// link the agent. Only tests import these packages.
//
// # Faults
//
// These are the faults that peer survives, with their tests: in virtual time (V), over
// loopback (L), or with real binaries, mostly in network namespaces (P; p if only with
// PEER_TEST_TIER=long). They are in testcluster/e2e unless the table names another package.
// Run one with PEER_TEST_TIER=full go test -run NAME -v and its package; it prints measurements.
// More tests of locks are in lockclient/servertest. README.md has the results of the long runs.
//
//	kill -9; three of ten at once           V L P  TestKilledPeerIsNeverSelectedAgain, TestSimultaneousCrashesAreDetected
//	power off, cable cut                    V P    TestSilentPeerIsDeclaredUnreachable
//	SIGSTOP for 2, 4.5 and 30 s, an hour    V p, P TestPausedMemberIsAliveAgainAfterResuming, TestPausedProcessIsAliveAgainAfterSIGCONT
//	the agent of an only instance restarts  V      TestStoppedAgentsInstancesAreALastResort, TestInstancesStayALastResortAfterTheirAgentRestarts
//	repeated pauses of one host, or of all  V      TestFlappingHostIsSelectedOnlyAsALastResort, TestClusterWideFaultMarksNoMemberAsFlapping
//	graceful leave                          V L P  TestGracefulLeaveIsSeenByAllMembers
//	one joins 8, 32, 128; 50, 100 at once   V, V p TestJoinIsSeenByAllWithinASecond, TestSimultaneousJoinsConverge
//	8, 32, 72 (up to 1,000) members         V      TestScaleKeepsConvergenceTimeAndTrafficWithinLimits in package cluster
//	partition in halves, for up to a day    V P    TestHealedPartitionConverges, TestShortPartitionHeals
//	full outage, a third change address     V L P  TestFullRestartWithoutSeedsConverges
//	the same, staggered                     V p    TestStaggeredFullRestartConverges
//	seeds down at the start                 V L P  TestAgentIsNotReadyUntilASeedIsUp
//	seeds down for long                     V      TestSeedIsFoundAfterALongOutage
//	same name elsewhere; one name twice     V P    TestMemberRejoinsAtANewAddress, TestDuplicateNameIsAConflict
//	three members with one name             V L    TestOldestMemberWithADuplicateNameIsSelected
//	a seed name resolves to all members     V P    TestClusterFormsFromOneSeedName
//	most addresses of a seed name are dead  V P    TestClusterFormsDespiteDeadSeedAddresses
//	two clusters formed separately          V P    TestSeparatelyFormedClustersMerge
//	all leave at once                       V L P  TestSimultaneousLeavesDoNotBlock
//	address changed; start before it        P      TestAddressChangeIsSeenWithoutARestart, TestAgentJoinsOnceItsHostHasAnAddress
//	an interface down for 20 s              P      TestHostRejoinsWhenItsInterfaceReturns
//	a switch fails repeatedly               V p    TestRepeatedSwitchFailureMarksNoMemberAsFlapping
//	an unreachable advertised address       V P    TestUnreachableAdvertisedAddressIsReported
//	80-100 % one-way loss, also pulsed      V P    TestHalfBrokenMemberLeavesRotationAndReturnsOnce
//	a rack of three receives no packets     V p    TestFailureReportsFromARackWithInboundLossAreIgnored
//	one-way drop between a pair             V P    TestOneWayPacketLossMarksNoMemberFailed
//	10 % and 20 % loss among 32             V p    TestNoMemberIsDeclaredFailedOnALossyNetwork
//	drains while 10 % of packets are lost   V      TestDrainsSpreadQuicklyOnALossyNetwork
//	TCP connections reset repeatedly        V p    TestTCPResetsDoNotChangeMembership
//	a rejecting firewall between a pair     V p    TestFirewallBetweenAPairAffectsOnlyThatPair
//	a quarter of the members slow           V      TestSlowMembersRarelyFailHealthyOnes
//	UDP blocked, TCP open                   V P    TestBlockedUDPIsReportedAndFailsNoMember
//	rolling restart                         V P    TestRollingRestartSelectsOnlyRunningMembers
//	rolling upgrade under locks, and back   P      TestUpgradeAndRollbackKeepServicesAndLocks
//	half of 10 or 70 run the last release   P, p   TestMixedVersionsSeeChangesAndFailures, TestMixedVersionsLargeClusterSeesChangesAndFailures
//	many agents, services, locks, waiters   P      TestLargeClusterSurvivesLoadAndFaults
//	a partition of many, short of CPU time  P      TestLargePartitionHealsWithoutHelp
//	a service fails, hangs or is slow       V L    TestGrayFailureEjectsInstanceOnAllHostsUntilItRecovers in package agent/balance
//	wrong or missing gossip key             V L P  TestJoinNeedsTheRightGossipKey
//	key rotation under load, a member down  V L    TestRotateUnderLoadCausesNoFalseSuspicions and others in package cluster
//	garbage, forged packets, stream floods  V L P  TestForgedPacketsAddNoMember, TestGossipPortUnderAttackStillAcceptsJoins; TestStreamFloodUsesBoundedMemory in package cluster
//	Redis down                              V L P  TestAgentStaysReadyWhileRedisIsDown
//	Redis stalled, cut, restarted, slow     V L p  TestLockStaysExclusiveUnderRedisFaults (its clients are in the test's process)
//	Redis refuses, for each reason          V P    TestStatusSaysWhyRedisRefusesLocks, TestPeerLockPrintsWhyRealRedisRefusedTheLock
//	a failover that loses a grant           P      TestSentinelFailoverGrantsAHigherFence in lockclient/servertest
//	100 failovers under elect and watch     p      TestElectAndWatchSurviveRedisFailovers in lockclient/servertest
//	holder stopped for three times its ttl  V P    TestPausedHolderFindsItsLockLost; TestSuspendedHolderLosesLockAndIsFencedOff in lockclient/servertest
//	peer lock killed, COMMAND traps TERM    P      TestCommandIsDeadBeforeTheNextHolderStarts in cmd/peer/commandtest
//	disk full, read-only, snapshot corrupt  V L P  TestAgentWarnsWhileItsDiskFails, TestCorruptSnapshotIsSetAside, TestAgentJoinsAndWarnsOnABrokenDisk
//	a blocked log output                    P      TestAgentWithUnwritableLogStillJoins
//	clock off or stepped by an hour         V      TestMembershipToleratesAWrongClock
//	slow and many HTTP clients              V L p  TestEndpointUnderAttackStaysResponsive; TestStalledClientsStarveNobody in package agent/internal/httpapi
//	random faults, one after the other      V P    TestSoakConvergesWithoutLeaksUnderRandomFaults, TestSoakOfProcessesConvergesUnderRandomFaults
//	overlapping faults, with Sentinel       P      TestRandomOverlappingFaults in package robustness
//	random faults, and every order of them         TestRandomFaultsKeepInvariantsAndViewsConverge, TestInvariantsHoldInEveryEventOrder in package cluster/internal/core
//
// The tests with random loss or random faults run only in .ci/night, or with PEER_TEST_TIER=long.
//
// PEER_TEST_TIER=long also runs the long tests at full size: a partition of a day, a soak of a
// week, four minutes of one-way loss at three of 32 real processes, 100 agents with 10,000 locks.
package testcluster
