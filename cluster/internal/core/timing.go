package core

import (
	"time"
)

// This is the table of all durations of the protocol. TestDurationsFit lists how they must
// relate, and why. "(sim)" marks a value that was chosen in the simulator.

// The clock and the heartbeats. A silent member is dialled at redialAfter, accused at silentAfter,
// and suspect a silenceWait later.
const (
	// TickEvery is how often the owner steps the core with a Tick. Silence is noticed at
	// most one tick late, and five wake-ups a second cost an idle agent less CPU time
	// than its packets.
	TickEvery = 200 * time.Millisecond

	// BeatEvery is how often a watch stream carries a beat: two beats may be lost
	// or late before silentAfter.
	BeatEvery = 750 * time.Millisecond

	// echoDelayedAfter is when a beat without an echo counts as delayed: more than TCP's
	// first retransmission.
	echoDelayedAfter = 250 * time.Millisecond

	// redialAfter is the silence after which a partner is dialled again: its stream may
	// be stalled while its host is healthy. This leaves 600 ms for the answer.
	redialAfter = time.Second

	// silentAfter is how long a partner may be silent before it is accused. Two beats and
	// a tick fit, so that one beat delayed by TCP's first retransmission (200 ms) causes
	// no accusation. With a tick and two round trips a silent host leaves rotation in
	// less than two seconds.
	silentAfter = 1600 * time.Millisecond

	// streamBrokenAfter is when a beat without an echo no longer indicates lost packets, but
	// a broken stream, which TCP_USER_TIMEOUT then ends.
	streamBrokenAfter = 2500 * time.Millisecond

	// verifyAddrEvery is how often a partner dials a member that it hears, until a dial
	// succeeds.
	verifyAddrEvery = 5 * time.Second
)

// Votes and verdicts: how long others may take to contradict. The waits grow with the doubt in the
// accuser, and all end before a vote does.
const (
	// crashWait is how long partners may take to contradict a refused connection: a few
	// round trips within one site.
	crashWait = 100 * time.Millisecond

	// silenceWait is how long partners may take to contradict silence: one tick, because
	// they may be about to notice it themselves, and a few round trips.
	silenceWait = 300 * time.Millisecond

	// askWait is how long a member and its partners may take to contradict a verdict of
	// SWIM or of a table exchange: three tries of the answer.
	askWait = time.Second

	// doubtWait is how long partners may take to contradict a peer that is out of
	// rotation itself: if it loses four of five packets, one of five answers arrives.
	doubtWait  = 2 * time.Second
	renewEvery = 2 * time.Second

	// askAgainEvery is how often partners are asked again while they disagree with SWIM.
	// Together with askWait it is less than voteLife; otherwise the last answers would
	// expire before the next ones arrive.
	askAgainEvery = 3 * time.Second

	// voteTTL is how long a vote counts. Its sender renews it every renewEvery, so one
	// renewal may be lost.
	voteTTL = 5 * time.Second

	// suspectTimeout is how long a suspect must be silent before its partners declare it
	// failed without SWIM's verdict. That verdict is late when most members are dead,
	// because each of them delays SWIM's next ping. buryAfter is several times what SWIM
	// normally takes.
	suspectTimeout = 30 * time.Second

	// dampedSuspectTimeout is how long a member that was damped must be silent before SWIM's
	// verdict on it counts. Until then it may be half broken, and would alternate between
	// failed and suspect. (sim)
	dampedSuspectTimeout = 60 * time.Second

	// stallWindow is how soon after this process did not run an accusation is attributed
	// to that: the silence until it was noticed, a vote and its answer. For at most as long
	// it is patient with others.
	stallWindow = 3 * time.Second
)

// This peer's own outages. massWithin and splitWithin tell a broken network from a relapse, which
// is damped from cleanFirst to cleanMost.
const (
	// muteAfter is how long most partners must accuse a peer that hears them before it is
	// mute.
	muteAfter = time.Second

	// refuteGoneEvery is how often a peer refutes that it is gone.
	refuteGoneEvery = time.Second

	// massOutageWindow: if a third of the members leave rotation within this time, the network
	// has broken. All partners notice that within two beats, and decide. By then it is also
	// known which of those that had to announce it have failed.
	massOutageWindow = 3 * time.Second

	// partitionWindow is how long after such a break the other side may have taken this peer
	// out of rotation, or declared it failed: SWIM's verdict comes some ten seconds
	// later.
	partitionWindow = 20 * time.Second

	// minDamping is how long a member must be healthy before its second return. It
	// doubles with each relapse, up to cleanMost. It must exceed the 20 s for which a
	// flapping link may work between two outages.
	minDamping = 30 * time.Second
	maxDamping = 300 * time.Second

	// relapseWindow is how long a member must stay in rotation before its next return is
	// undamped again. (sim)
	relapseWindow = 300 * time.Second
)

// Spreading, and the repair of what it has missed. A repair waits for differsFor, which is longer
// than the pause between two batches.
const (
	// notifyEvery is how often a member that is heard, but out of rotation, is told so.
	notifyEvery = time.Second

	// rebroadcastEvery is the pause between two batches after the first relayBurst. In a mass event each
	// hop takes that long. (sim)
	rebroadcastEvery = 250 * time.Millisecond

	// replayWindow is how long a change is repeated to a new neighbour: as long as the ring may
	// take to close after a partition.
	replayWindow = 10 * time.Second

	// minSyncInterval is how long two tables may differ before they are exchanged, because
	// recent changes are still spreading. The interval between exchanges doubles from
	// there up to exchangeMost, or perMember for each member if that is longer. So a
	// cluster in which something always changes costs the same at any size.
	minSyncInterval       = time.Second
	maxSyncInterval       = 5 * time.Second
	syncIntervalPerMember = 100 * time.Millisecond

	// udpBlockedAfter is how long no ping may be answered before tables are exchanged over TCP
	// without a sign that they differ: UDP is blocked. For the pings to one partner alone
	// it is perPing longer for each member. SWIM pings one every 2 s, each once in a round
	// but in a new order, so almost two rounds may pass between two pings to the same one.
	// blindEvery is the interval of these exchanges.
	udpBlockedAfter   = 15 * time.Second
	fallbackSyncEvery = 30 * time.Second
	ackWaitPerMember  = 4 * time.Second

	// fetchAfter is how long after its announcement a record may arrive before it is asked
	// for with a tick. The interval doubles up to exchangeMost, and asking continues while
	// its owner may be alive.
	fetchAfter = 100 * time.Millisecond

	// newestMetadataWait is how long after its first table a peer waits for records that its first
	// answers can do without. In a large cluster some record is always changing.
	newestMetadataWait = time.Second

	// maxMetadataWait is how long after its first table a peer waits for the record of a member in
	// rotation. By then it has asked the owner and others several times, and a record that
	// nobody has, or that this version cannot read, must not keep all other services from use.
	maxMetadataWait = 30 * time.Second
)

// Lost members: how often they are dialled, and how long they are remembered.
const (
	// A lost member is dialled again after firstRetry, doubling up to lastRetry.
	minReconnectWait = 250 * time.Millisecond
	maxReconnectWait = 2 * time.Second

	// forgottenReconnectWait is how often a forgotten member is dialled. Both sides of a
	// partition may have forgotten each other, and nothing else would reunite them.
	forgottenReconnectWait = time.Minute

	// All lost members together get one dial in searchEvery: few enough with 150 dead ones.
	reconnectEvery = 600 * time.Millisecond

	// joinGrace is how long a new peer may take to join its seeds. Until then its table does not
	// tell which cluster it belongs to. It is the least age that the wire can carry.
	joinGrace = time.Second

	// verdictLag is how long after its end a member may still change its state here, with room
	// to spare: the slowest verdict takes a minute. Its new start may be older by that much.
	verdictLag = 2 * time.Minute

	// ephemeralRetention is how long an ephemeral member is shown after it has failed or left:
	// long enough to be seen by a person, and by a scrape of the metrics.
	ephemeralRetention = time.Minute

	// replacedRetention is how long a replaced instance is remembered, so that no late message
	// revives it: longer than the interval of exchanges. A forgotten one is remembered at
	// least as long as a failed one, so that a peer that was down learns of it when it
	// returns.
	replacedRetention = time.Hour
)
