// Package lockclient provides fair distributed locks with fencing tokens. It talks directly to a
// shared Redis server and does not need an agent.
//
//	client, err := lockclient.Start(lockclient.Config{URL: "redis://127.0.0.1:6379"})
//	if err != nil {
//		return err
//	}
//	defer client.Close()
//
//	err = client.Do(ctx, "reports/daily", func(ctx context.Context, l *lockclient.Lock) error {
//		return write(ctx, l.Fence()) // ctx ends if the lock is lost
//	})
//
// Do waits for the lock, renews it while your function runs, and then releases it. If you already
// have a go-redis client, set Config.Redis instead of the URL.
//
// The package requires Redis 6 or later, or Valkey. It works with a single server, with Sentinel,
// and, if you set Config.AllowTwoHolders, with Redis Cluster 7 or later.
//
// # Where to start
//
// Most programs need only a small part of the API:
//
//   - Create a client with [Start] and a [Config], and shut it down with [Client.Close].
//   - Run a function under a lock with [Client.Do], or elect a leader with [Client.Elect].
//   - To manage a lock yourself, call [Client.Acquire] or [Client.TryAcquire], run your code under
//     [Lock.Context], and then call [Lock.Release].
//   - Configure a lock with [WithTTL], [Shared] and [Slots], and read its fencing token with
//     [Lock.Fence].
//   - Check for the errors [ErrHeld], [ErrLost] and [ErrUnavailable].
//
// Inspect, List and ForceRelease are meant for administrative tools. The rest of the API exists for
// the agent and `peer lock`, which hold locks on behalf of other processes. That includes Resume,
// Handle, Deadlines, DisableAutoRenew, TopUp, Via, Examine, CheckExclusive, Mark and the run history.
//
// # Guarantees
//
// Mutual exclusion: only one client holds a lock at a time, unless Shared or Slots allows more.
//
// Notice of loss: if a holder cannot renew its lock, the lock's context is canceled before Redis
// can grant the lock to another client. The holder measures the time to live (TTL) on its own
// monotonic clock. It starts counting before it sends the request and subtracts a 1% safety margin.
// If the process is paused past that deadline, the context is canceled as soon as the process
// resumes. When a Linux machine wakes from suspend, cancellation can take two seconds, but
// [Lock.Valid] reports the loss immediately. On other operating systems, a holder that wakes from
// suspend notices the loss only at its next renewal.
//
// Fencing: each time a lock is granted, it comes with a fencing token, a number that is greater
// than all earlier tokens for that lock. This remains true even if Redis loses its data, provided
// that the Redis server's clock has not been set back. A released lock leaves no key after a minute.
//
// Fairness: waiters acquire the lock in the order in which they requested it, across all processes,
// and TryAcquire does not jump the queue. Waiters do not poll, because a release notifies the next
// one in line. If the holder dies, the queue waits for the rest of the holder's TTL. If a waiter is
// cut off from Redis, it delays those behind it by a third of its own TTL, or by the whole TTL if that
// is at most 30 s and it was handed the lock within 250 ms of its last contact, as is usual on a busy lock.
//
// # When the guarantees apply
//
// Mutual exclusion and notice of loss depend on three conditions:
//
//   - The holder stops working when its context is canceled.
//   - Nobody deletes the lock's key, and all clients use the same time to live for one lock.
//   - The Redis server's clock and the holder's clock run at the same rate, to within 1%, and the
//     server's clock is never set forward.
//
// Locks stay exclusive when Redis crashes, fails over, is flushed or evicts keys. The price is that no
// lock is granted for its time to live afterwards, and that the first lock in a new Redis takes three
// seconds. The manual's redis.md lists the rare exceptions. The client refuses every lock in a Cluster,
// and in a Redis whose scripts may not call INFO. It recognizes miniredis, which grants at once.
//
// With Config.AllowTwoHolders, two clients can hold the same lock for up to one TTL if Redis loses it.
// Two writable servers, as in a partition, then allow two holders indefinitely, and issue tokens
// independently: the newer holder's token may be lower, or even equal. Config.WaitReplicas makes a lost
// grant less likely, and Config.QuietAfterStart prevents a second holder after a restart.
//
// With one writable server, fencing works even if a condition is not met. The resource must reject every
// token that is lower than one it has already seen, and a holder must claim the resource with its
// token before it reads. Without that claim, a former holder can still write between the new
// holder's read and write, and that update is lost. See [FenceCheckLua] and [FenceCheckSQL].
//
// This package does not implement Redlock. That algorithm needs several primaries, provides no
// fencing token, and also makes assumptions about clocks and restarts.
//
// # Further reading
//
// In the manual (cmd/peer/manual), outages.md explains how each kind of Redis failure affects
// holders, waiters and new requests, and security.md lists the required ACL. The
// testingWithMiniredis example shows how to test your own code.
package lockclient
