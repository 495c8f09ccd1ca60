// Package cluster tracks which hosts are alive. It makes a host a member of a cluster by gossip,
// without servers, and reports each change once, in order.
//
// Start returns a running Cluster. View returns the current, immutable list of members without
// taking a lock. Config.OnEvent is called for each change after the View shows it. The package
// does not know what members are used for: it has no load balancing, no locks and no HTTP.
//
// In this documentation, "this peer" is the local member. A member is "in rotation" while it is
// alive and so may be given work.
//
// # What it provides
//
//   - A list of members that are alive, suspect, failed or left, each with a cause and
//     the time since when.
//   - Instances: each start of a peer has its own identity. A restart replaces its
//     predecessor at once, at the same address or another. Two live peers with one name
//     are both shown, and in every view the first one is eligible.
//   - Two speeds of failure detection. A crash is noticed in milliseconds and silence in
//     less than two seconds, and both are easily reverted. The final verdict is slow and
//     sure.
//   - A cluster that reunites after a partition of any length: every seed is resolved anew
//     and tried for as long as the peer runs. Lost members are tried for twice
//     Config.ForgetAfter, and with the data directory also after a restart.
//   - Tags and services of up to 64 KiB for each member. A change of them also reaches members
//     that cannot talk to their owner.
//   - Heartbeat ages and round-trip times of all members.
//   - Gossip keys that can be changed while it runs: see Rotate.
//   - The cause of every failed join, and warnings in Stats about problems of this peer
//     itself.
//
// # States
//
// Six neighbours exchange heartbeats with each member. It is Suspect when they have not heard it for
// 1.6 s, or when it finds a fault of its own, and may return at any moment. It is Failed when its port
// refuses connections, or when the silence lasts. Lost members and seeds are dialled again and again.
//
// A member that leaves rotation twice within five minutes must be healthy for 30 s before it returns,
// and twice as long with each relapse. Meanwhile it is Suspect with CauseDamped: it is heard, so a
// caller may use it if nothing else is left.
//
// A failed member is forgotten after Config.ForgetAfter, and an ephemeral one after a minute.
//
// The protocol is described in internal/core: the failure detector in its README.md, and the rest in
// its package documentation.
//
// # What it promises, and what not
//
// A View is what this peer knows. Two peers agree soon, not always: there is no
// consensus, and a majority is one of the neighbours of a member, not of the cluster.
// Work that must not be done twice needs a lock (package lockclient), no matter what this
// package says about the lock's holder.
//
// With round trips of a millisecond a killed process disappears from every view within
// some milliseconds, and a host without power within two seconds. A pause of 4.5 s, 10 %
// packet loss, or broken streams between one pair of members make no member failed. A
// member that is half broken for minutes (deaf, mute or lossy) changes its state at most
// three times in each view, and no healthy member is accused because of it. This holds
// while few members fail at once. Several half-broken ones may get a healthy one suspected
// for a moment, and when most hosts lose power it takes up to 5 s until all are out.
// Peers that are short of CPU time take longer, rather than accuse healthy members.
//
// A View changes only together with an event. Up to 200 members a change is published at
// once, in one View with those that arrived together with it. In larger clusters changes of a
// short time share one: 20 a second with 10,000 members.
//
// With a gossip key, unauthenticated senders can neither read nor forge gossip nor exhaust the
// memory. Without one, anyone who reaches the port can read and forge, and a forged record of a
// member lasts until that member refutes it. Config therefore refuses to bind beyond loopback
// without a key, unless Insecure is set.
//
// # Implementation
//
// The membership rules are a state machine, the core, which one goroutine owns: the core loop.
// memberlist's callbacks, the watch streams and the methods of Cluster send it inputs through a
// bounded queue. It handles all queued inputs, publishes one View, and lets other goroutines
// send, dial and exchange tables. It never waits for memberlist, a callback or the log, and at
// most 20 ms for a peer that does not read its stream. So a slow OnEvent or a blocked log delays
// no verdict. The documentation of Cluster lists its goroutines. Close waits for all of them,
// except for a log or a data directory that hangs.
package cluster
