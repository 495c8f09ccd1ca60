// Package cluster tracks which hosts are alive. It joins a host to a cluster through gossip,
// without central servers, and reports each membership change once and in order.
//
//	seeds := []string{"10.0.0.1", "10.0.0.2"} // the same on every host; Name and Bind are its own
//	c, err := cluster.Start(cluster.Config{
//		Name: "host-b", Bind: "10.0.0.2:7946", Seeds: seeds, KeyFile: "gossip.key", Logger: hclog.Default(),
//	})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	defer c.Leave(context.Background()) // without this, the others report a crash
//
//	// The peer keeps trying the seeds, and logs why it fails. Until then it is the only member.
//	peers := selector.New(selector.Config[cluster.Member]{ID: func(m cluster.Member) string { return m.Name }})
//	for {
//		view := c.View()
//		peers.Set(view.Eligible()) // peers.Next now picks a live member by round robin
//		if err := c.Changed(ctx, view.Index); err != nil {
//			return err
//		}
//	}
//
// The package handles membership only. Package selector does the load balancing, and package lockclient
// the locks. The program in cmd/peer/examples/embedded uses all three: it joins, takes a lock, and picks
// live members by round robin.
//
// # Where to start
//
//   - Join a cluster with [Start] and a [Config]. Between hosts it needs a gossip key, which
//     `peer keygen` creates.
//   - Read the member list with [Cluster.View], which returns an immutable snapshot without taking a
//     lock. [View.Eligible] returns the members that can be given work.
//   - Wait for the next change with [Cluster.Changed], or set Config.OnEvent, which is called for
//     each change after it has become visible in the View.
//   - Publish data about this host with [Cluster.SetTags] and [Cluster.SetServices].
//   - Shut down with [Cluster.Leave], and then [Cluster.Close].
//
// In this documentation, "this peer" means the local member. A member is "in rotation" while it is
// alive and can therefore be given work.
//
// # Features
//
//   - The member list shows each member's state (Alive, Suspect, Failed or Left), along with when
//     and why it entered that state.
//   - Each time a peer starts, it gets a new identity, called an instance. A restarted peer
//     replaces its previous instance immediately, even if its address has changed. If two live
//     peers have the same name, every view lists both, but only the older one stays in rotation.
//   - Failure detection has two stages. The fast stage detects a crash in milliseconds and a silent
//     host in under two seconds, and its decisions are easy to reverse. The final verdict takes
//     longer and is more reliable.
//   - The cluster recovers from a partition of any length. A peer keeps resolving and retrying its
//     seed addresses for as long as it runs. It also tries to reconnect to failed members for twice
//     the duration of Config.ForgetAfter. If the peer has a data directory, these attempts continue
//     after a restart.
//   - Each member can publish up to 64 KiB of tags and services. Updates reach even those members
//     that cannot talk to the publisher directly.
//   - The heartbeat age and round-trip time of every member are available.
//   - Gossip keys can be changed while the cluster is running; see Rotate.
//   - Every failed join is reported with its cause, and Stats includes warnings about this peer's
//     own problems.
//
// # Member states
//
// Each member exchanges heartbeats with up to six neighbours. A member becomes Suspect when its
// neighbours have not heard from it for 1.6 seconds, or when it detects a fault in itself. A
// suspect member may recover at any moment. A member becomes Failed when its port refuses
// connections or when it remains silent.
//
// If a member drops out of rotation twice within five minutes, it must stay healthy for 30 seconds
// before it can return. That delay doubles each time the member drops out again, up to five
// minutes. During the delay, the member is Suspect with CauseDamped. It is still sending
// heartbeats, so you can use it as a last resort.
//
// A failed member is removed from the list after Config.ForgetAfter, or after one minute if it is
// ephemeral.
//
// # Consistency
//
// A View contains only what this peer knows. Views are eventually consistent: there is no consensus
// protocol, and a vote on a member's state involves only that member's neighbours, not the whole
// cluster. If a job must not run twice, protect it with a lock (package lockclient), and respect
// the lock even if this package reports that its holder has failed.
//
// Every change to the View is accompanied by an event. In clusters of up to 200 members, changes
// are published immediately. Changes that arrive together are published in a single View. Larger
// clusters batch their changes over a short interval. With 10,000 members, a peer publishes up to
// 20 Views per second.
//
// # Speed and accuracy of failure detection
//
// On a network with a round-trip time of one millisecond, a killed process is out of rotation in
// every view within milliseconds. A host that loses power is out within two seconds.
//
// A 4.5-second pause, 10% packet loss, or a broken connection between two members is not enough to
// get a member marked as failed. Sometimes a member is only partly broken: for several minutes, it
// cannot send, cannot receive, or loses many packets. Such a member changes state at most three
// times in each view, and it does not cause any healthy member to be suspected.
//
// These guarantees assume that only a few members fail at the same time. Several partly broken
// members can cause a healthy member to be suspected briefly. If most hosts lose power, it takes up
// to 5 seconds to take them all out of rotation. Peers that are starved of CPU slow down their
// failure detection to avoid suspecting healthy members.
//
// # Security
//
// With a gossip key, unauthenticated senders cannot read gossip, forge it, or exhaust a peer's
// memory. Without a key, anyone who can reach the port can read and forge gossip, and a forged
// record about a member stays in effect until that member refutes it. Binding to an address other
// than loopback therefore requires either a key or Config.Insecure.
//
// # Notes for maintainers
//
// The membership rules are a state machine in internal/core. That package's README.md describes the
// failure detector, and its package documentation covers the rest of the protocol.
//
// A single goroutine, the core loop, owns the state machine. It receives inputs through a bounded
// queue from memberlist's callbacks, the watch streams and the methods of Cluster. The loop
// processes all queued inputs and then publishes one View. Other goroutines send messages, dial
// peers and exchange member tables.
//
// The core loop never waits for memberlist, a callback or the log, so a slow OnEvent or a blocked
// log cannot delay failure detection. It waits at most 20 ms for a peer that is not reading its
// stream.
//
// The documentation for [Cluster] lists all the goroutines. Close waits for them to exit, except
// for any that are stuck on the log or the data directory.
package cluster
