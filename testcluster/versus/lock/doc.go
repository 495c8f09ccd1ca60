// Command lock compares package lockclient with other lock libraries, which take
// turns on a real redis-server. It prints a table with a row for each measurement.
// The columns are lockclient (ours), the other libraries, a minimal lock as a
// baseline (raw), and the ratio of ours to raw.
//
//	cd testcluster/versus
//	go run ./lock                        # everything, about five minutes
//	go run ./lock -rows pair-p50,allocs  # some rows
//	go run ./lock -list                  # which there are
//	go run ./lock -n 3 -md               # three rounds, as Markdown
//
// It starts redis-server itself, on a loopback port that is free, without
// persistence, and stops it. It needs Linux and redis-server on the PATH.
//
// # Libraries and their settings
//
// Each library uses the options that its documentation recommends, and otherwise
// its defaults:
//
//   - ours: lockclient.Acquire and Release, time to live 15 s;
//   - ours-own: the same with Config.Redis, a go-redis client with its defaults;
//   - redsync: one pool over go-redis, Lock and Unlock, expiry 8 s, a retry after
//     a random 50 to 250 ms, called again when its 32 tries are over;
//   - redislock: Obtain and Release over go-redis, time to live 15 s, retrying
//     every 100 ms (it does not retry without being told how);
//   - rueidislock: one locker, WithContext and its cancel, KeyMajority 1 and
//     NoLoopTracking, as recommended for a single Redis 7.0.5 or later. Locks are
//     valid for 5 s and extended every 2.5 s. TryNextAfter is 1 s, because with the
//     default of 20 ms, one slow response makes it wait forever for a free lock.
//     The contention, hand-over and far rows keep the default, because many waiters
//     may hang with 1 s;
//   - raw: SET NX PX and a compare-and-delete script, over go-redis. A waiter
//     retries every millisecond. There is no renewal, loss notification or fencing
//     token.
//
// Each client has its own connections, as a separate process would.
//
// # The rows
//
//   - pair: one goroutine acquires and releases a free lock. The products alternate
//     after each pair, so that noise affects them equally. A cancelable context has
//     its own rows, because a call must then be able to return before Redis
//     responds;
//   - local and lan: one client with 1 to 256 goroutines, each with a lock of its own
//     and a cancelable context. For lan, a proxy in this process adds 1 ms to each
//     round trip. The products alternate four times for each figure;
//   - sentinel: like local, but the server has two replicas and three Sentinels.
//     Only ours waits until a replica has confirmed a grant;
//   - contention: 64 clients on one lock. The index is Jain's, (Σx)²/(n·Σx²) of
//     how often each got it: 1 is fair, 1/n is one client all the time. Round
//     trips are what redis-server read from sockets (total_reads_processed);
//   - hand-over: 17 clients on one lock, 16 waiting: from just before the release
//     until another client has it;
//   - idle: 64 waiters while nothing happens, in one client or in one each: the
//     commands that clients send, and their connections beyond the holder's;
//   - gone: when the holder releases, eight killed waiters are queued ahead of a
//     live one. In the row away, two waiters have instead just been cut off by a
//     proxy (time to live 3 s, which gives our waiters 1 s to claim the lock);
//   - told: the holder is cut off at eight points in its renewal cycle (time to
//     live 2 s). The figure is the shortest time from notifying the holder to
//     granting the lock to the next client. It is negative if the notification came
//     too late;
//   - far: a free lock over a round trip of 120 ms, made by a proxy: the first
//     call of a new client, connecting included, and the second;
//   - allocs: heap allocations for an acquire and a release, of all goroutines;
//   - burst and shared, for ours only: goroutines of one client wait for 4 s, and
//     do nothing under the lock. Redis's time is that of INFO commandstats.
//
// With -agents, the command prints the rows local and lan for programs in Go,
// Python and Node that lock through an agent. That also needs python3 and node.
//
// With -busy, it prints how six callers share one lock that is 1 ms away. Each caller
// has its own client, or its own process in Python and Node, and does nothing under
// the lock. The libraries are those for Go, both as above and set to poll every
// millisecond. The ratio is to the one with the highest rate.
//
// Figures are medians over the rounds, with the minimum and maximum. The ratio is
// the median of each round's ratio. Results depend on the machine and its load, so
// the load average is printed with them.
package main
