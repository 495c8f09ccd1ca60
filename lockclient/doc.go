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
// Each entry names a fault, its effect on holders and waiters, and the tests that show it. A holder
// is "notified" of a loss when the lock's context ends. An error in quotes is the Cause of the
// returned error. The tests are in this package unless another one is named, and use a real
// redis-server, virtual time, or both.
//
// Network and client processes:
//
//   - The holder is cut off, at any phase of a renewal. It is notified before the next client gets
//     the lock. (TestToldBeforeTheNext)
//   - A waiter is cut off. It keeps its place, and delays the waiters behind it by its claim (see
//     above). (TestWaiterCutOff, TestWaiterLongCutOff)
//   - A process dies. A dead waiter delays nobody if others wait. A dead holder delays the waiters
//     by the rest of its time to live. (TestProcessesGone)
//   - The holder is suspended (SIGSTOP). It loses the lock, its stale writes are refused, and it
//     does not disturb the new holder. (TestHolderStopped, TestHistoryOfStoppedProcesses)
//   - A reply is lost. The request is sent again. No orphaned hold is left, a waiter keeps its
//     place, and a shared hold takes only one slot. (TestLostReply, TestCancelCrossesGrant,
//     TestResentKeepsItsPlace, TestResentTakesOneSlot)
//   - The reply to a release is lost. The lock is released. The error is "cut", and not a lost
//     lock. (TestResentReleaseIsNoLoss)
//   - The reply to ForceRelease is lost. The error is "cut", and the request is not sent again.
//     (TestForceReleaseRunsOnce)
//   - Replies are slow. The lock stays held while a round trip takes less than a third of the time
//     to live. Waiters keep waiting. (TestSlow, TestOneRoundTrip, TestHandedOverFarAway,
//     TestLateGrantKeepsItsPlace, TestManyRenewedFarAway)
//   - A firewall silently drops open connections. The lock stays held. Calls are sent again after 2
//     s. (TestHolderWithDeadConnections, TestCallsWithDeadConnections)
//   - Redis is cut off and its connections break. The lock stays held if Redis is back by the
//     deadline. (TestConnectionsReset, TestHistoryReal)
//   - A proxy accepts connections and closes them. Calls fail at once, and the client dials rarely.
//     (TestCutAtOnce)
//   - WAIT or the program's own commands occupy the connections. The lock stays held.
//     (TestRenewalPassesWait, TestRenewalPassesABusyPool)
//   - Only one connection is available. The lock stays held. (TestHolderWithOneConnection)
//   - The TLS handshake fails. The error is "tls". (TestTLS)
//
// Redis and its data:
//
//   - Redis stalls for twice the time to live. The holder is notified by its deadline. Waiters keep
//     waiting. (TestStalled)
//   - Redis pauses writes. Calls wait. The holder is notified by its deadline.
//     (TestPausedWritesAreWaitedOut)
//   - CLIENT KILL, of any kind. The lock stays held. Interrupted calls are sent again.
//     (TestClientsKilled)
//   - Redis is down for a minute. Calls fail at once, the client dials once a second, and waiters
//     keep waiting. (TestDownForAMinute, TestUpAndDownWhenIdle)
//   - Redis is killed and restarts empty. The holder is notified as soon as Redis is back, and
//     fences still increase. Waiters queue again, and keep their order because the lock is not
//     granted for 2 s. (TestRestartedEmpty, TestToldOfRestart, TestOrderKeptOverRestart)
//   - Redis restarts empty and grants the lock at once. Two clients may hold it until the first is
//     notified, unless QuietAfterStart is set. (TestQuietAfterStart, TestHistoryReal)
//   - FLUSHALL. The holder is notified by its next renewal, and fences still increase.
//     (TestFlushed, TestKeyTampered)
//   - A lock's key is deleted, or replaced by a list. The holder is notified by its next renewal,
//     or earlier if a waiter gets the lock. For a list the error is "wrong type". (TestKeyTampered,
//     TestDeletedUnderAWaiter)
//   - Another program has stored a value at a lock's key. New callers and waiters fail at once,
//     with an error that names the key. (TestForeignValue)
//   - That value has an expiry, like the lock of another library. Waiters wait for it, and the
//     first of them poll. (TestForeignLock)
//   - SCRIPT FLUSH. There is no effect. (TestScriptsFlushed)
//   - The lock is released by ForceRelease. The holder is notified within a round trip, and the
//     next waiter is woken. (TestForceRelease, TestForcedAtOnce, TestForcedBeforeItsGrantIsSeen)
//   - The clock of Redis is stepped by an hour. Fences still increase. A step forward ends all
//     holds. (TestClockOfRedisSet)
//
// Redis refuses commands:
//
//   - maxclients is reached. The error is "too many clients". Waiters keep waiting.
//     (TestTooManyClients)
//   - The database does not exist, or a proxy lacks pub/sub. The error is "database" or
//     "unsupported". Waiters fail. (TestNoSuchDatabase, TestProxyWithoutPubSub)
//   - Redis is out of memory. The error is "out of memory". The lock stays held, and waiters keep
//     waiting. (TestUnavailable, TestRefusedWhileHeld)
//   - Redis is read-only, or has too few replicas. The error is "read-only", and the lock is lost
//     by its deadline. Waiters keep waiting. Stats shows the fault even while the client is idle.
//     (TestUnavailable, TestRefusedWhileHeld, TestIdleClientOfReplica)
//   - Redis is loading its data. The error is "loading". The lock stays held if loading ends in
//     time. (TestLoading, TestRefusals)
//   - The password is wrong, or is changed. The error is "password", and waiters fail. The password
//     is never shown, and is retried rarely. (TestWrongPassword, TestUnavailable,
//     TestRefusedWhileHeld)
//   - An ACL permission is missing, or is revoked. The error is "permission". Waiters fail.
//     (TestMinimalRights, TestUnavailable, TestRefusedWhileHeld)
//   - Redis returns a transient error, such as TRYAGAIN. The request is sent again, also for new
//     callers. (TestPassingReplies)
//
// Replication and failover:
//
//   - A renewal reaches a replica that lacks the lock. It is sent again over a new connection.
//     (TestOnlyAPrimaryTellsOfALoss)
//   - The DNS name moves while the old server still runs. The client follows within 10 s, after
//     calls in progress have finished. (TestNameMoves)
//   - A failover happens after the grant was replicated. The lock stays held. (TestSentinelHistory)
//   - A failover loses the grant. The holder is notified by its deadline. The lock is granted again
//     within seconds, with a higher fence. (TestSentinelFailover, TestSentinelHistory)
//   - A failover happens under `peer elect` and `peer watch`. One command runs at a time, and work
//     continues after about 1 s. (TestCommandsOverFailovers)
//   - A planned switchover happens behind one address, or in a Cluster. The lock stays held.
//     Waiters keep their order, except those that find the new primary late. (TestSwitchover)
//   - One Sentinel has missed the failover. The client follows the other Sentinels.
//     (TestSentinelStale)
//   - The old primary is still reachable after a failover. The client moves to the new primary
//     within seconds. (TestSentinelOldPrimaryGoesOn)
//   - A Cluster loses a primary and promotes its replica. The lock stays held if the promotion ends
//     in time. (TestClusterFailover)
//   - A Cluster node hangs, even one to which a renewal is redirected. Locks on other nodes stay
//     held. (TestClusterNodeHangs)
//   - A Cluster moves the hash slot of a lock. The lock stays held. TryAcquire fails during the
//     move. (TestCluster)
//   - Too few replicas confirm a grant. The lock is released, and the error is ErrNotReplicated.
//     (TestWaitReplicas)
//
// Whole programs:
//
//   - Faults occur at random. There is one holder at a time and fences increase, as the
//     linearizability checker porcupine verifies. (TestHistoryVirtual, TestHistoryReal,
//     TestLockUnderRedisFaults in testcluster)
//   - An agent's Redis is down. Gossip and the web page keep working, and the agent reports the
//     outage. (TestRedisDown in testcluster, TestRedisRefusesForAReason in testcluster)
//   - `peer lock` is killed, suspended or cut off from Redis while COMMAND traps TERM. COMMAND and
//     its children are dead before the next holder begins. (TestLockDeadBeforeTheNext in cmd/peer)
//   - `peer lock`, its guard process or COMMAND is killed, at any moment. A surviving process
//     releases the lock (see Handle), so the next holder begins at once. (TestKills in cmd/peer,
//     TestHandle)
//   - A client that locks over HTTP is killed. The lock is released when its connection ends, or
//     after its time to live. (TestKilledOverHTTP in cmd/peer)
//   - The terminal of `peer lock` is closed. If COMMAND ends, the lock is released. If COMMAND
//     ignores the hangup, the lock stays held. (TestLockTerminalClosed in cmd/peer,
//     TestLockTerminalClosedOnStubbornCommand in cmd/peer)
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
