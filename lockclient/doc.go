// Package lockclient takes locks in a shared Redis. The locks are fair and fenced, and a
// holder learns in time when it has lost one. It is the only package here that uses Redis,
// and it does not know about clusters of peers.
//
//	err := client.Do(ctx, "reports/daily", func(ctx context.Context, l *lockclient.Lock) error {
//		return write(ctx, l.Fence()) // ctx ends when the lock is lost
//	})
//
// # What it promises
//
// At any time at most one client holds a lock (or several that agreed to share it), as long as
// these conditions are true: one Redis primary keeps its data; the clocks of Redis and of the
// holder run equally fast to within one percent; the clock of Redis is not set forward, which would
// end all holds at once; and a holder stops when the lock's context ends.
//
// A holder learns of a loss in time. It counts the time to live from before it sent its
// request, and subtracts one percent, at least 2 ms. So by its own monotonic clock it
// stops before Redis can give the lock to the next client, whatever the network does
// during a renewal. A late answer does not revive a lost lock. If a process was stopped
// beyond its deadline, the context ends as soon as it runs again. After a machine was suspended
// (on Linux) that takes up to about two seconds, but Valid knows at once.
//
// Each grant has a fence (a fencing token): a number greater than the fence of every earlier grant
// of this lock. This is also true after Redis lost its data or a failover lost a grant, unless the
// clock of Redis was set back meanwhile. Redis forgets the fence of a lock that has been idle for
// 25 hours: then its clock must not be set back by more than that. The fence comes with the answer
// to the acquisition, and never changes. A resource that rejects a fence smaller than one it has
// seen (FenceCheckLua, FenceCheckSQL) is safe from a holder that does not know yet that it lost the
// lock. Fencing is the only protection that does not depend on the conditions above.
//
// Waiters of all processes get the lock in the order in which they asked. Shared and exclusive
// waiters are in the same queue, and TryAcquire does not jump it. Waiters do not poll: a release
// sends a message to the next waiter. A waiter whose process is dead is skipped if live ones are
// queued too. A waiter that is cut off delays the waiters behind it by its claim: a third of its
// time to live, at least a second if the time to live is that long, and at most a minute. A dead
// waiter that is alone in the queue causes the same delay, because Redis cannot distinguish it from
// a live waiter that is still subscribed to a former primary. A dead holder delays the waiters by
// the rest of its time to live. A waiter that was cut off keeps its place, and so do all waiters
// when Redis lost its data: once the first of them asks again, the lock is not granted for two
// seconds, and then they get it in the old order. A client that asks for the first time before that
// finds a free lock.
//
// # What it does not promise
//
// Redis replicates after it has answered. When the primary dies and a replica that missed
// the grant is promoted, two clients may hold the lock for up to one time to live. The
// fence still increases, and the first holder stops at its deadline. Config.WaitReplicas
// makes that less likely, not impossible.
//
// The client asks all Sentinels in its URL which server is the primary, each second and before
// each dial, and follows the answer with the highest epoch. So list them all. The client uses
// Sentinels that it has discovered only while no listed one answers with an up-to-date epoch. If a
// partition leaves a client with an old primary and no Sentinel that knows of the failover, two
// clients may hold the lock until the partition ends. Set min-replicas-to-write: then such a
// primary grants nothing.
//
// The names of open connections are resolved again every 10 s. Until then a client stays with an
// old server that still answers, and another client may hold the same lock at the new one.
//
// The nodes of a Cluster must report the slots within a second, or the client asks another one.
// So a Cluster does not work with a round trip of a second.
//
// A Redis that restarts without its data forgets its grants. A holder learns of that as
// soon as Redis can be reached, and stops at its deadline in any case.
// Config.QuietAfterStart prevents new grants until then.
//
// This is not Redlock. That algorithm needs several primaries and a round trip to each,
// has no increasing fence, and is broken by restarts and clock steps too.
//
// Do not let Redis evict locks: set maxmemory-policy to noeviction. Another client can
// take an evicted lock.
//
// # Faults
//
// The table lists each fault, its effect on holders and waiters, and the tests that show it. "Told"
// means that the lock's context ends, "kept" that the lock stays held, and a word in quotes is the
// Cause of the error. The tests are in this package unless another one is named, and use a real
// redis-server, virtual time, or both.
//
//	the holder is cut off, at any phase of       told before the next is granted            TestToldBeforeTheNext
//	 a renewal
//	a waiter is cut off                          costs others its claim; keeps its place    TestWaiterCutOff, TestWaiterLongCutOff
//	a process is gone                            a waiter's costs nothing if others wait, a TestProcessesGone
//	                                             holder's the rest of its time to live
//	the holder is stopped (SIGSTOP)              lost; stale writes refused; the new one    TestHolderStopped,
//	                                             is left alone                              TestHistoryOfStoppedProcesses
//	an answer is lost                            asked again; no hold that nobody knows of  TestLostReply, TestCancelCrossesGrant,
//	                                             the place and the shared hold stay         TestResentKeepsItsPlace,
//	                                                                                        TestResentTakesOneSlot
//	the answer to a release is lost              released; "cut", and not a loss            TestResentReleaseIsNoLoss
//	an answer comes late                         kept while a round trip is less than a     TestSlow, TestOneRoundTrip,
//	                                             third of the time to live; waiters stay    TestHandedOverFarAway,
//	                                                                                        TestLateGrantKeepsItsPlace,
//	                                                                                        TestManyRenewedFarAway
//	a firewall forgets the connections           kept; calls are sent again after 2 s       TestHolderWithDeadConnections,
//	                                                                                        TestCallsWithDeadConnections
//	Redis stalls for twice the time to live      told by the deadline; waiters stay         TestStalled
//	Redis is cut off, its connections break      kept if it is back by the deadline         TestConnectionsReset, TestHistoryReal
//	CLIENT KILL, of any kind                     kept; calls that broke are sent again      TestClientsKilled
//	a proxy accepts and closes                   an error at once, few dials                TestCutAtOnce
//	Redis is down for a minute                   errors at once, a dial a second, waiters   TestDownForAMinute,
//	                                             stay                                       TestUpAndDownWhenIdle
//	Redis is killed, comes back empty            told as soon as it is back; fences rise;   TestRestartedEmpty, TestToldOfRestart
//	                                             waiters ask again, and nobody is granted   TestOrderKeptOverRestart
//	                                             it for 2 s: they keep their order
//	 and grants at once                          two may hold until the first is told,      TestQuietAfterStart,
//	                                             but with QuietAfterStart                   TestHistoryReal
//	FLUSHALL                                     told by the next renewal; fences rise      TestFlushed, TestKeyTampered
//	a key is deleted, or becomes a list          told by the next renewal, or by the        TestKeyTampered,
//	                                             waiter that gets it before; "wrong type"   TestDeletedUnderAWaiter
//	another program's value is at its key        told at once, with the key, to newcomers   TestForeignValue
//	                                             and waiters
//	 and it expires, as a lock does              waited for; the first waiters poll         TestForeignLock
//	maxclients is reached                        "too many clients"; waiters stay           TestTooManyClients
//	no such database; a proxy without pub/sub    "database", "unsupported"; waiters end     TestNoSuchDatabase,
//	                                                                                        TestProxyWithoutPubSub
//	SCRIPT FLUSH                                 nothing                                    TestScriptsFlushed
//	released by force                            told in a round trip, the next is called   TestForceRelease, TestForcedAtOnce,
//	                                                                                        TestForcedBeforeItsGrantIsSeen
//	out of memory                                "out of memory"; kept; waiters stay        TestUnavailable, TestRefusedWhileHeld
//	read-only, too few replicas                  "read-only"; lost by the deadline;         TestUnavailable, TestRefusedWhileHeld
//	                                             waiters stay; Stats says so while idle     TestIdleClientOfReplica
//	loading its data                             "loading"; kept if that ends in time       TestLoading, TestRefusals
//	wrong password, or it is changed             "password", never shown, rarely tried;     TestWrongPassword, TestUnavailable,
//	                                             waiters end                                TestRefusedWhileHeld
//	a right is missing, or taken away            "permission"; waiters end                  TestMinimalRights, TestUnavailable,
//	                                                                                        TestRefusedWhileHeld
//	any reply that passes, such as TRYAGAIN      asked again, by newcomers too              TestPassingReplies
//	a renewal reaches a replica without data     asked again over a new connection          TestOnlyAPrimaryTellsOfALoss
//	the name moves, the old server stays         followed within 10 s; calls finish first   TestNameMoves
//	Redis pauses writes                          calls wait; told by the deadline           TestPausedWritesAreWaitedOut
//	WAIT or the program blocks connections       kept                                       TestRenewalPassesWait,
//	                                                                                        TestRenewalPassesABusyPool
//	only one connection is to be had             kept                                       TestHolderWithOneConnection
//	the answer to a release by force is lost     "cut"; not sent again                      TestForceReleaseRunsOnce
//	no agreement on TLS                          "tls"                                      TestTLS
//	the clock of Redis is set by an hour         fences rise; set forward, all holds end    TestClockOfRedisSet
//	failover, the grant was replicated           kept                                       TestSentinelHistory
//	failover under peer elect and peer watch     one at a time; goes on after some 1 s      TestCommandsOverFailovers
//	switchover behind an address, or in a        kept; the waiters keep their order, except TestSwitchover
//	 Cluster                                     those who find the new primary late
//	failover, the grant was missed               told by the deadline; the fence rises;     TestSentinelFailover,
//	                                             granted again within seconds               TestSentinelHistory
//	a Sentinel has missed the failover           the others are believed                    TestSentinelStale
//	failover, but the old primary goes on        left for the new one within seconds        TestSentinelOldPrimaryGoesOn
//	 and can be reached
//	a Cluster loses a primary, and promotes its   kept if that ends in time                  TestClusterFailover
//	 replica
//	a node of a Cluster hangs, also one to       the locks at other nodes are kept          TestClusterNodeHangs
//	 which a renewal is redirected
//	a Cluster moves the slot of a lock           kept; TryAcquire fails meanwhile           TestCluster
//	too few replicas confirm                     given back, ErrNotReplicated               TestWaitReplicas
//	faults at random                             one holder at a time, fences rise:         TestHistoryVirtual, TestHistoryReal;
//	                                             checked with porcupine                     TestLockUnderRedisFaults in testcluster
//	Redis down under an agent                    gossip and page go on, and say so          TestRedisDown, TestRedisRefusesForAReason
//	                                                                                        in testcluster
//	`peer lock` is killed, stopped, its Redis    COMMAND and its children are dead before   TestLockDeadBeforeTheNext,
//	 cut, while COMMAND traps TERM               the next begins                            in cmd/peer
//	`peer lock`, its guard or COMMAND is         the next begins at once then: another      TestKills in cmd/peer,
//	 killed, at any moment                       process released it (Handle)               TestHandle
//	a client that locks over HTTP is killed      given back when its connection ends, or    TestKilledOverHTTP in cmd/peer
//	                                             after its time to live
//	its terminal is closed                       COMMAND ends, and the lock with it; or it  TestLockTerminalClosed in cmd/peer,
//	                                             does not care, and the lock stays          TestLockTerminalClosedOnStubbornCommand
//
// # How it is stored
//
// All keys of a lock are in one hash slot, and each operation is one script in
// internal/script, named after it:
//
//	PREFIX{NAME}     id|fence|since|meta of the holder; expires by itself
//	PREFIX{NAME}:f   the last fence, 150 bytes; it expires about 25 hours after the last hold
//	PREFIX{NAME}:q   the queue: IDs by place
//	PREFIX{NAME}:w   the waiters: until when they are valid, and how to send them messages
//	PREFIX{NAME}:h   the shared holds, sorted by their expiry
//
// An ID identifies one attempt of one client, so a script may be sent again: a lost
// answer, a broken connection or a flushed script cache leaves nothing behind and
// acquires nothing twice. Only Redis reads a wall clock, its own; the clocks of hosts may
// be wrong by hours. The ID of a Resumable hold ends in a hash of its secret, by which Resume
// finds it.
//
// A process has one subscription to each server, opened for its first waiter or for a lock that is
// held for a while. Through it the process gets its messages. For its waiters it sends a heartbeat
// every half claim, one call for all waiters of a lock. A lock is renewed when less than two thirds
// of its time to live are left. Renewals do not wait for other calls, and renewals that are due at
// about the same time share one round trip. Other calls that are made at the same time share a
// pipeline, and a context ends only its own caller's wait. One connection is enough for a holder.
// While Redis is down, a client dials each address about once a second. The table in
// internal/backend/replies.go says how each error reply is handled.
//
// # Your own client
//
// Config.Redis takes a Client, a failover client, a ClusterClient or an AutoPipeliner of go-redis,
// with any options for pools, timeouts, retries and routing. It may be inside a type of yours that
// embeds it or has no other client. Hooks may put a prefix before keys. TestOwnClients has the
// table. Start refuses nil, a Ring, and a ClusterClient that it cannot find in your type. It does
// not connect, so a client of a replica (ReplicaOnly) or of one node of a Cluster fails in its calls.
//
// A renewal does not wait for your commands. If they use the whole pool, it goes as a pipeline, for
// which go-redis has a second pool; so a hook must treat pipelines as it does commands. If that pool
// is in use too, or turned off, a plain Client renews over a connection of its own, without your
// DialHook. A wrapped client and a ClusterClient wait then.
//
// A call whose context cannot be cancelled may run on your goroutine, which is faster. If its
// connection dies just then, it returns after ReadTimeout, at most 5 s, even after Close.
//
// Your client's options decide how it finds a new primary: set ConnMaxLifetime if a DNS name may
// change its address. A failover client relies on a single Sentinel. A ClusterClient needs the
// right +command, and its hooks do not see the commands for a single node: PING, SCAN, and the
// commands of WaitReplicas, which therefore does not work there with a hook that changes keys. The
// client of NewFailoverClusterClient counts as a Cluster: it needs Redis 7, and between it and
// other kinds of client a holder learns of a ForceRelease only at its next renewal.
//
// # Rights and versions
//
// Redis 6 or later, or Valkey; a Cluster needs Redis 7, for its sharded channels. A user
// with exactly the rights for locks, on Redis 7:
//
//	ACL SETUSER peer on >SECRET ~peer:* &peer:* +ping +eval +evalsha
//	    +get +set +getset +del +exists +pexpire +pttl +time +zadd +zrem +zrange
//	    +zrank +zscore +zpopmin +zcard +zremrangebyscore +hget +hset +hdel +hmget
//	    +publish +subscribe +scan +select
//
// On a Cluster also +spublish +ssubscribe +cluster|slots +asking. With WaitReplicas also +wait.
// With QuietAfterStart also +info. A Sentinel's user needs +sentinel|master
// +sentinel|get-master-addr-by-name +sentinel|sentinels. Redis 6.0 has no rights for channels:
// leave out the rules that begin with &. +scan is for List, +select for a database number in the
// URL, +getset for Redis 6.0 and for clients of v0.3.0 and earlier. Without +sentinel|master the
// client knows no epochs, and follows the majority of the Sentinels.
//
// The tests use the redis-server on the PATH.
//
// # Inside
//
// This package connects three internal packages. lease has the rules of waiting and holding, as
// state machines. script is the protocol in Redis. backend sends commands through go-redis, and
// knows nothing of locks.
package lockclient
