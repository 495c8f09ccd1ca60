// Package cluster tells which hosts are alive. It makes a host a member of a cluster by
// gossip, without servers, and reports each change once, in order.
//
// Start returns a running Cluster. View returns the present list of members, immutable
// and without taking a lock. Config.OnEvent is called for each change after the View
// shows it. The package does not know what members are used for: it has no load
// balancing, no locks and no HTTP.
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
//   - Tags and services of up to 64 KiB for each member.
//   - Heartbeat ages and round-trip times of all members.
//   - Gossip keys that can be changed while it runs: see Rotate.
//   - The cause of every failed join, and warnings in Stats about problems of this peer
//     itself.
//
// # The rules
//
// Package internal/core implements the rules as a state machine, and its documentation
// has them in full. In short:
//
//  1. Each start of a peer has a record with an epoch and a state. Of two records
//     the one with the higher epoch wins, and within an epoch the worse state.
//  2. Any member may report that another one is worse off. Only the member itself
//     can refute that, with a higher epoch.
//  3. Six members, its neighbours on a ring, watch each member over streams. They
//     accuse it, or confirm that they hear it.
//  4. A majority of the six decides at once. Otherwise they are asked, and decide
//     if more of them accuse the member than hear it.
//  5. The verdict is announced to everybody. Nothing else takes a member out of
//     every view, except for rules 6 and 7.
//  6. SWIM's verdict counts if the members that were asked do not hear the member.
//  7. A member that notices its own trouble announces it first, and is believed.
//  8. A member returns at once the first time. After a relapse it must be healthy
//     for longer each time.
//  9. Members whose tables differ exchange them until they are equal. A verdict
//     that may be outdated is first sent to the member that it concerns.
//  10. What is uncertain is never final: a timeout proves nothing for good.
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
// four times in each view, and no healthy member is accused because of it. This holds
// while few members fail at once. Several half-broken ones may get a healthy one suspected
// for a moment, and when most hosts lose power it takes up to 5 s until all are out.
// Peers that are short of CPU time take longer, rather than accuse healthy members.
//
// A View changes only together with an event. Up to 200 members a change is published at
// once, in one View with those that arrived together with it. In larger clusters changes of a
// short time share one: 20 a second with 10,000 members.
//
// With a gossip key, strangers can neither read nor forge gossip nor exhaust the memory.
// Without one, anybody who reaches the port can read and forge, and a forged record of a
// member lasts until that member refutes it. Config therefore refuses to bind beyond
// loopback without a key, unless Insecure is set.
//
// # On the wire
//
// One port, UDP and TCP, carries memberlist's packets and streams, encrypted and checked
// by internal/port, and the watch streams. The first byte distinguishes them. The formats
// are described in wire.go, internal/core/wire.go, internal/watch/doc.go and
// internal/keys/wire.go, and checked by golden files.
//
// Members announce the range of wire versions that they speak, and work together if the
// ranges overlap. Additions of later versions are ignored: unknown frames, bytes after a
// known frame, fields of a record. Additions to a member's record are forwarded.
//
// # Inside
//
// One goroutine owns the core. memberlist's callbacks, the watch streams and the methods
// of Cluster send it inputs through a bounded queue. It handles all that are waiting,
// publishes one View, and lets other goroutines send, dial and exchange tables. It never
// waits for memberlist, a callback or the log, and at most 20 ms for a peer that does not
// read its stream. So a slow OnEvent or a blocked log delays no verdict. The
// documentation of Cluster lists its goroutines. Close waits for all of them, except for
// a log or a data directory that hangs.
package cluster
