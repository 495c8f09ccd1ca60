// Package cluster tracks which hosts are alive. It makes a host a member of a cluster by gossip,
// without servers, and reports each change once, in order.
//
// Start returns a running Cluster. View returns the current, immutable list of members without
// taking a lock. Config.OnEvent is called for each change after the View shows it. The package
// does not know what members are used for: it has no load balancing, no locks and no HTTP.
//
// In this documentation, "this peer" is the local member. A member is "in rotation" while it is
// alive and so may be given work. A member's "table" is its list of the records of all members.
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
// # Records
//
// Each start of a peer is an instance with a record. Records of one instance are ordered by epoch
// (SWIM's incarnation number), and within an epoch by state: alive, suspect, failed, left,
// forgotten, replaced. The greater record wins, no matter who sends it and in which order records
// arrive. Any member may report a worse state for an instance than its record shows. Only the
// instance itself can refute that, with a record of a higher epoch. So members that exchange
// their tables end up with equal tables, and a timeout or a lost message has no lasting effect.
//
// # Failure detection
//
// The members that may be alive form a ring, ordered by a hash of their instance. The three
// members on either side of a member are its partners: they exchange heartbeats with it over
// long-lived connections, the watch streams. A suspect, or a member whose address refuses
// connections from this peer, is watched too but does not count as one of the three. For each
// partner that does not answer, this peer watches one more member beyond it, so the survivors on
// both sides of a row of dead members find each other.
//
// A partner that has received no heartbeat from a member for 1.6 s accuses it, by sending a vote
// to the other partners. A partner that does hear the member votes for it when asked, and also
// when heartbeats resume while others still accuse it. Heartbeats from before a stream broke no
// longer count. A member that has just returned gets twice as long to open a new stream. The
// votes lead to these verdicts:
//
//   - Suspect: a majority of all partners decides at once. Two accusers decide after 300 ms, if
//     they ask repeatedly in that time and no partner hears the member. A member may also declare
//     itself suspect: when it hears no other member, loses packets, or is not heard by others.
//   - Failed, crashed: the address of the member refuses connections. A majority decides at once,
//     and otherwise one accuser after 100 ms, as long as accusers outnumber the partners that
//     hear the member. Partners whose own address refuses this peer are not waited for.
//   - Failed, unreachable: memberlist has declared the member dead, or it has been suspect for 30
//     s. The partners are asked, and the verdict stands unless one of them hears the member. So
//     memberlist is the backstop: only fresh evidence overrules it. A member in rotation becomes
//     suspect first. A member that was damped, or declared itself suspect, must be silent for a
//     minute.
//
// A member that is heard but that no partner can dial stays suspect, never failed, until a dial
// succeeds. The same holds for a member whose address refuses connections although it has just
// sent an update about itself: a firewall refuses, and its process is alive.
//
// A verdict in a table exchange may be outdated. If it accuses a member that is alive in the
// local view, this peer first notifies that member. The verdict counts if the member confirms it,
// or does not answer within a second. A member's statement about itself counts at once. An
// unknown member is added in the state that the table gives, or as suspect if the sender of the
// table does not vouch for it.
//
// Two kinds of updates are verified in the same way, because a group of isolated hosts produces
// them about all other members. One is a suspicion from a peer that doubts its view, while this
// peer misses few partners. The other is the failure, other than a crash, of a member that was
// not suspect locally. A crash is verified too if this peer hears the member and the sender has
// just returned. If the table of a member that was lost accuses more than three members, the rest
// are only notified.
//
// # Confidence
//
// A peer doubts its view when it hears no partner, or at most three and at most a third of the
// members that it watches. It may be cut off, or most members may have died. Above 16 members it
// first asks 16 random members, twice: if four answer, only its part of the ring is gone. A peer
// in doubt shows each member as suspect until it has a new sign of life from it, and stops
// doubting once it has one from all its partners that are in rotation. That changes only its own
// view, and its tables do not vouch for the members that it doubts. While it hears few partners,
// or is out of rotation itself, two accusers decide only after 2 s. A peer that hears no member
// makes no accusations, and a peer that is out of rotation leaves memberlist's verdicts to
// others.
//
// No member is blamed for silence while the local process was paused. The cause of the pause may
// also affect other members. So for as long again as the pause, and at most for 3 s, the timers
// for heartbeats and votes run eight times slower. For 3 s the peer also ignores the timeouts
// that it cannot stretch: memberlist's probes, dials and heartbeat echoes.
//
// # Dissemination
//
// A member that makes or learns of a change relays it once, in a batch, to its nearest partner on
// either side and to two random members. Three batches may follow at once, then four a second. So
// a member sends the same number of datagrams however many others fail. A new neighbour gets the
// changes of the last 10 s. For speed, the author of a change also sends it directly to all
// members: any change in a cluster of up to 64 members, and above that only its own start, end,
// tags and services.
//
// Tags and services of up to 1,000 bytes are sent whole. For larger ones the owner sends a patch
// against the previous version or, if the patch does not fit into a datagram, only the version
// number. Any member can serve them: a member that learns a version number without the content
// asks the sender, then the owner and random members alternately. The first answer is a datagram
// if it fits, and later answers use TCP. A new member gets up to 256 KiB of tags and services
// with its first table and requests the rest. It counts as joined when it has them for all
// members in rotation, or after 30 s.
//
// The answer to each ping carries a hash of the table. Members whose hashes have differed for a
// second exchange their tables. Members whose pings are not answered do so every 30 s.
//
// memberlist gossips one datagram a second, which is enough for SWIM's suspicions. Joins, returns
// and leaves do not depend on that gossip: each peer adds the members in rotation to its own
// memberlist, and a leaving peer notifies the memberlist of other members directly.
//
// Heartbeats show which partners UDP does not reach, and messages to those partners go over TCP.
// If UDP is blocked to most partners, all messages go over TCP, and the record of this peer asks
// all other members to do the same. A peer that was paused within the last 10 s marks no further
// partner as blocked, because it may just be reading datagrams late.
//
// # Lost members
//
// Failed members, and members from an earlier run, are dialled for as long as they are
// remembered. With up to eight members in rotation, each dials one lost member every 600 ms. A
// larger cluster shares that rate, each member in its own order; while few are missing, each of
// up to eight lost members is dialled that often. The peer that answers first shows its table,
// which is merged only if it
//
//   - contains an instance that is known locally,
//   - contains only the lost member, or
//   - is at least a second old, and has only names that are missing locally and were not alive in
//     both places at once. These members have restarted without their data, at any of their
//     addresses.
//
// Updates from an unknown sender about unknown members are dropped, unless the sender is joining.
// So a reused address does not merge two clusters, unless they share the label and the names too.
// A peer with a new name and no seeds is not joined: it may be the first host of another cluster.
//
// A seed is trusted without these checks. A seed that does not answer is retried every 2 s, and
// above 20 members ten times a second by the cluster as a whole. A seed that has answered is
// retried every 30 s, and sooner when its member leaves or the search for lost members finds an
// unknown peer at its address.
//
// # Flap damping
//
// A member that was taken out of rotation returns at once the first time. If it is taken out again
// within five minutes, it must be healthy for 30 s before it returns, twice as long with each
// relapse. Signs of an outage that come within 1.6 s of the first are the same outage, unless they
// end and come back. One in which a third of the ring went out at the same time does not count: then
// the network broke between them. Nor does an outage between two members that have no other
// partner. A member that sees no other in rotation does not wait. The member measures this
// time, because only it may raise its epoch, and so all views agree.
//
// If two thirds of the others were out at about the same time, a member that has been healthy for
// 3 s returns, and its relapses are forgotten: it is no worse than they are.
//
// While only damping holds a member back, it says so, and is shown as Suspect with CauseDamped. Its
// partners judge its silence as they do that of an alive member, which replaces that cause. So all
// members know which suspects are heard now, and can select them if nothing else is left.
//
// # Names
//
// A later start at the same address replaces the earlier one, and so does a start that
// names its predecessor. Of several live instances with one name the earliest is
// eligible, and all are marked as conflicting. Both follow from the set of records alone.
// Instances are ordered by the clocks of their hosts. If one of these was wrong, a newcomer
// may compare as the earlier one. It notices that the other has run for longer, and
// continues as a later instance.
//
// An operator may forget a name that is shown as gone or is only remembered. A record in
// the state forgotten announces this to everybody, and an instance that is still alive
// refutes it. One that failed is forgotten after Config.ForgetAfter. Forgotten ones are
// still dialled now and then, for as long again: they may be behind a partition. An
// ephemeral one is forgotten after a minute, and is not remembered over a restart.
//
// Epochs and record numbers are bounded. An instance cannot refute a forged record that has the
// maximum value, so it continues as a new instance, which replaces the old one. So do two peers
// with different names that have the same ID. If a thousand peers start in the same millisecond,
// or from copies of one data directory with an earlier clock, the chance of such a collision is
// one in nine.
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
// # On the wire
//
// One port, UDP and TCP, carries memberlist's packets and streams, encrypted and checked
// by internal/port, and the watch streams. The first byte distinguishes them. The formats
// are described in internal/wire, internal/core/wire.go, internal/watch/doc.go and
// internal/keys/wire.go, and checked by golden files.
//
// Members announce the range of wire versions that they speak, and work together if the
// ranges overlap. Additions of later versions are ignored: unknown frames, bytes after a
// known frame, fields of a record. Additions to a member's record are forwarded.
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
