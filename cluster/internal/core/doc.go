// Package core decides which members are alive. It is a state machine without I/O: no
// goroutine, lock, clock, logger, socket or global randomness. The caller passes in one
// Input at a time, with the time at which it happened, and carries out the Output. The
// same inputs always give the same outputs, so a whole cluster of cores can be simulated
// in one thread and replayed from a seed.
//
// # Records
//
// Each start of a peer is an instance with a record, Rec. Records of one instance are
// ordered by Epoch, and within an epoch by State: alive, suspect, failed, left,
// forgotten, replaced. The greater record wins, no matter who sends it and in which order
// records arrive. Any member may report that an instance is worse off than its record
// shows. Only the instance itself can refute that, with a record of a higher epoch. So
// members that exchange their tables end up with equal tables, and a timeout or a lost
// message has no lasting effect.
//
// # Verdicts
//
// The members that may be alive form a ring, ordered by a hash of their instance. The
// three members on either side of a member are its partners: they exchange heartbeats
// with it over watch streams. A suspect, or a member whose address refuses this peer, is
// watched too but does not count as one of the three. For each partner that does not
// answer, this peer watches one more member beyond it. So the survivors on both sides of
// a row of dead members find each other, and each dead member is missed by at least two
// of them. A partner that does not hear a member accuses it, and tells the other
// partners. A partner that hears the member says so when asked, and when it hears the
// member again while others doubt. What a partner heard before a stream broke no longer
// counts.
//
//   - A majority of all partners decides at once.
//   - Two accusers decide after a short wait, in which they ask repeatedly and no partner
//     says that it hears the member. A peer that is out of rotation itself, or that hears
//     few partners, waits longer.
//   - If the address of a member refuses connections, one accuser is enough after an even
//     shorter wait, as long as accusers outnumber the partners that hear the member: its
//     process is gone, or a firewall refuses. Partners whose own address refuses this
//     peer are not waited for. So a lone survivor, whose partners are all gone, decides
//     within a round trip.
//
// The verdict is announced to everybody, and everybody hands it on by gossip. In a large
// cluster two neighbours of the failed member tell each of the others. When some of these
// neighbours have failed as well, the others take over their work. Nothing else takes a
// member out of rotation, with three exceptions:
//
//   - The member itself, which is believed at once: it leaves, it hears nobody, it loses
//     packets, or nobody hears it.
//   - SWIM's verdict, which is slow and sure. A partner asks the others: it counts if
//     another one does not hear the member either, and none hears it. Missing answers
//     prove nothing, and a peer that is out of rotation itself decides nothing. A suspect
//     that nobody heard for buryAfter fails without SWIM's verdict.
//   - A peer that doubts its view, or whose own dials a member refuses. This changes only
//     what that peer shows, never what others show.
//
// A peer doubts its view when it hears no partner, or at most three and at most a third
// of those that it watches. Most members may have died at the same instant, and it
// cannot tell which are left. It shows each member as suspect until it has a new sign of
// life from it, and stops doubting once it hears all its partners that are in rotation.
// It accuses as others do, but while it hears few partners it decides only when nobody
// contradicted it for doubtWait. The tables that it sends do not vouch for members that
// it doubts.
//
// A verdict in a table exchange may be outdated. If it accuses a member that is alive
// here, this peer tells that member first. The verdict counts if the member confirms it,
// or gives no answer within askWait. What a member says of itself counts at once. An
// unknown member is added in the state that the table gives, or as suspect if the sender
// of the table does not vouch for it. Two kinds of announcement get the same treatment,
// because hosts that hear only one another make them about all others: the suspicions of a
// peer that doubts its view, while this peer misses few partners, and the silent failure
// of a member that was not suspect here.
//
// A member that is heard but that nobody can dial is suspect, never failed, until
// somebody can dial it. The same holds for a member whose address refuses although it has
// just sent news of itself: a firewall refuses, and its process is alive.
//
// The time in which a process was held up counts against nobody. What held it up, such as a
// machine that is short of CPU time, may hold up others as well. So for as long again, and at
// most for stallWithin, its waits for heartbeats and votes pass slowerBy times slower. And within
// stallWithin it draws no conclusion from timeouts that it cannot stretch: those of SWIM, of
// dials and of echoes.
//
// # Damping
//
// A member that was taken out of rotation returns at once the first time. If it is taken
// out again soon after, it must be healthy for a while before it returns, twice as long
// with each relapse. An outage in which a third of the ring went out at the same time does
// not count: then the network broke between them. Nor does an outage between two members
// that have no other partner. A member that sees nobody in rotation does not wait. The
// member itself measures this time, because only it may raise its epoch, and so all views
// agree.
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
// state Forgotten announces this to everybody, and an instance that is still alive
// refutes it. One that failed is forgotten after Config.ForgetAfter. Forgotten ones are
// still dialled now and then, for as long again: they may be behind a partition. An
// ephemeral one is forgotten after ephemeralFor, and is not remembered over a restart.
//
// Epochs and record numbers are bounded. If somebody forges a record with the last one, its
// instance cannot refute that. It continues as a new instance, which replaces the old one.
// So do two peers with different names that have the same ID. Of a thousand that start in
// the same millisecond, or from copies of one data directory with an earlier clock, two do
// in one case of nine.
package core
