// Package core decides which members of the cluster are alive. It is a state machine without I/O:
// it has no goroutine, lock, clock, logger, socket or global randomness. The caller passes in one
// Input at a time, with the time at which it happened, and carries out the Output. The same inputs
// always give the same outputs, so a whole cluster of cores can be simulated in one thread and
// replayed from a seed.
//
// README.md has the states and rules of the failure detector, and timing.go its durations. The rest
// of the protocol is described below, with the parts that package cluster carries out.
//
// # Terms
//
//   - An instance is one run of a member, from start to exit. Its record ([Record]) is gossiped.
//   - The incarnation number is SWIM's. Only the instance itself raises it, to refute a
//     suspicion.
//   - Metadata is a member's tags and services. It is versioned and sent apart from the record.
//   - The ring orders the alive and suspect members by a hash of their ID. A member's partners are
//     its neighbours on the ring. Each keeps a TCP connection to it, the watch stream. They exchange
//     heartbeats with it, normally over UDP, and vote on whether it is alive.
//   - A verdict is the decision that a member is suspect or failed.
//   - A member is in rotation while it is alive, so that load balancing may select it.
//   - Damping keeps a member that flaps out of rotation for a while.
//
// # Components
//
// The components of Core share the table's rows and env. A component may read the fields of
// another, but writes only its own.
//
//   - table stores the records, and view derives the state that users see.
//   - merger applies received records, metadataSync fetches and publishes metadata, and
//     identityResolver decides which instance replaces another.
//   - watchSet chooses the partners, detector turns their heartbeats into evidence, and voting
//     turns evidence into verdicts. confidence tracks how reliable the local evidence is.
//   - selfState refutes verdicts on the local member, diagnoses its faults and damps it.
//   - broadcaster gossips changes, and heartbeats forwards when each member was last seen.
//   - antiEntropy exchanges tables with reachable members, and reconnector dials lost ones.
//
// # Records
//
// Each start of a peer is an instance with a record. Records of one instance are ordered by their
// incarnation, and within an incarnation by state: alive, suspect, failed, left,
// forgotten, replaced. The greater record wins, no matter who sends it and in which order records
// arrive. Any member may report a worse state for an instance than its record shows. Only the
// instance itself can refute that, with a record of a higher incarnation. So members that exchange
// their tables end up with equal tables, and a timeout or a lost message has no lasting effect.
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
// Incarnations and record numbers are bounded. An instance cannot refute a forged record that has the
// maximum value, so it continues as a new instance, which replaces the old one. So do two peers
// with different names that have the same ID. If a thousand peers start in the same millisecond,
// or from copies of one data directory with an earlier clock, the chance of such a collision is
// one in nine.
//
// # On the wire
//
// One port, UDP and TCP, carries memberlist's packets and streams, encrypted and checked
// by internal/port, and the watch streams. The first byte distinguishes them. The formats
// are described in internal/wire, wire.go, internal/watch/doc.go and
// internal/keys/wire.go, and checked by golden files.
//
// Members announce the range of wire versions that they speak, and work together if the
// ranges overlap. Additions of later versions are ignored: unknown frames, bytes after a
// known frame, fields of a record. Additions to a member's record are forwarded.
package core
