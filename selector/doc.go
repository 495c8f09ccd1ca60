// Package selector is a load balancer that picks a peer for each request. By default it uses round
// robin: every peer is picked equally often, and the rotation keeps its position when peers join or
// leave. Other policies pick by weight, load, latency, distance or key.
//
//	peers := selector.New(selector.Config[string]{ID: func(addr string) string { return addr }})
//	peers.Set([]string{"10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"})
//	for range 6 {
//		addr, err := peers.Next()
//		if err != nil {
//			return err
//		}
//		fmt.Println(addr) // each address twice
//	}
//
// A peer can be a value of any type. The package does not discover peers itself, and it imports
// only the standard library. Call [Selector.Set] whenever the list of live peers changes, and
// [Selector.Next] for each request. To try other peers when the first does not respond, range over
// [Selector.All].
//
// To balance across the live members of package cluster, call Set(view.Eligible()) for each new View,
// as that package's overview and the program in cmd/peer/examples/embedded do.
//
// # When peers join or leave
//
// Simple round robin implementations lose their position when the list changes. Restarting from the
// front starves the peers at the back if changes are frequent. Restarting from a random position
// makes some peers wait for many rotations. A plain counter jumps to a different peer when the
// length of the list changes.
//
// This package keeps the rotation as a queue of peer IDs. After a change, the remaining peers keep
// their order and the rotation continues where it left off, regardless of the order in which you
// pass the peers to Set. A new peer is inserted at a random position. If new peers went to the
// back, a peer that kept joining and leaving within one rotation would never be picked.
//
// [RoundRobin] guarantees the following, provided that all peers are live and you use neither zones
// nor slow start:
//
//   - With N peers, each peer waits at most N picks, plus one for every peer that joins in the
//     meantime.
//   - As long as no peer joins or leaves, the pick counts of any two peers differ by at most one.
//   - Ranging over All yields each peer once.
//
// [Weighted] keeps its position in the same way. Picks with [Want].Exclude rotate separately over the
// peers that they allow, so they do not affect these guarantees.
//
// # Each client has its own order
//
// If all clients used the same order, they would all fail over from a dead peer to the same
// successor and double its load. The order therefore depends on Config.Seed, which is random by
// default. A long-running client can use its own name as the seed. Because the orders differ, a
// dead peer's requests are spread across all the other peers.
//
// With [ByKey], on the other hand, all clients map a given key to the same peer. When a peer joins
// or leaves, only that peer's keys move. See [Selector.NextFor] for the one exception.
//
// # Failing and slow peers
//
// A client is often the first to notice a failure, so report the result of each request with
// [Selector.Report] or [Turn.Done]. A failing peer enters a cooldown period, during which it is
// picked only if no live peer is left. Under [ByKey] it takes three failures in a row, so that one
// failed request does not give a key two owners.
//
// Peers are grouped into three tiers: [Live], [Cooling] and [LastResort]. The selector picks from
// the first tier that is not empty, so it always returns a peer if it has any. If most peers appear
// to be failing, the problem is probably with the client or its network. For that reason, the
// selector normally puts at most half of the peers in cooldown. It exceeds that limit only if it
// knows that one of the remaining peers is working.
//
// A peer that returns errors quickly can look idle and fast, but no policy rewards it with more
// requests. If a peer has a noticeably higher rate of errors or rejections than the others, the
// selector does not favor it for its low load or latency. There is one exception: when the other
// peers are overloaded, a failing peer can get extra traffic as long as at least 20% of its
// requests succeed.
//
// [Fastest] also avoids peers that are slow or that fail intermittently. For example, suppose that
// one server in ten responds 200 ms late, takes three times as long as the rest, or fails 30% of
// its requests. In each case, the overall 99th percentile latency rises by less than a sixth.
//
// # Filters and policies
//
// [Selector.Where] returns a selector for the peers that match a filter, and [Selector.With]
// returns a selector that uses a different policy. These derived selectors share the original's
// peers and reported results, but each has its own rotation. Repeated calls with the same filter
// name or policy return the same selector, so you can make them on every request:
//
//	s.Where("web", runsWeb).With(selector.LeastLoaded).Take(selector.Want{})
//
// # Concurrency
//
// All methods of [Selector] are safe for concurrent use. On the selector returned by New, a
// successful pick never waits for a lock, and with RoundRobin it costs a single atomic addition. A
// concurrent call to Set never makes the rotation skip or repeat a peer.
//
// If many goroutines pick in a tight loop, give each its own [Cursor].
//
// A derived selector is updated by the first pick after a change, and concurrent picks wait for
// that update.
//
// The package starts no goroutines.
package selector
