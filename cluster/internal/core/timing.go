package core

import (
	"time"
)

// This file lists all durations of the membership protocol. TestTimingConstantsAreConsistent states how they must
// relate, and why. "(sim)" marks a value that was chosen in the simulator.
//
// A member's partners are its neighbours on the ring, which exchange heartbeats with it, normally over
// UDP, and vote on whether it is alive. A verdict is their decision that it
// is suspect or failed. A partner accuses a member by voting that it is down, and hears it while
// its heartbeats arrive. A member is in rotation while it is alive, so that load balancing may
// select it. memberlist's SWIM failure detector runs as well, more slowly.

// Ticks and heartbeats. A silent member is redialled after redialAfter, accused after silentAfter,
// and declared suspect one silenceObjectionWait later.
const (
	// TickEvery is how often the caller steps the core with a Tick. Silence is noticed at
	// most one tick late, and five wake-ups a second cost an idle agent less CPU time
	// than its packets.
	TickEvery = 200 * time.Millisecond

	// BeatEvery is the heartbeat interval of a watch stream. Two intervals fit into silentAfter.
	BeatEvery = 750 * time.Millisecond

	// echoDelayedAfter is the age at which a heartbeat without an echo (the receiver's
	// acknowledgement) counts as delayed. It is longer than TCP's first retransmission timeout.
	echoDelayedAfter = 250 * time.Millisecond

	// redialAfter is the silence after which a partner is dialled again: its stream may
	// be stalled while its host is healthy. This leaves 600 ms for the answer.
	redialAfter = time.Second

	// silentAfter is how long a partner may be silent before it is accused. Two beats and
	// a tick fit, so that one beat delayed by TCP's first retransmission (200 ms) causes
	// no accusation. With a tick and two round trips a silent host leaves rotation in
	// less than two seconds.
	silentAfter = 1600 * time.Millisecond

	// streamOpensWithin is how long a new stream may take to open on a link with a round trip of
	// 600 ms. The partner must learn of the local member, or a redial must fall due, before the
	// handshake begins.
	streamOpensWithin = 2 * silentAfter

	// streamBrokenAfter is the age at which a heartbeat without an echo no longer indicates packet
	// loss but a broken stream, which TCP_USER_TIMEOUT then ends.
	streamBrokenAfter = 2500 * time.Millisecond

	// verifyAddrEvery is how often a partner that is heard is dialled to verify its address, until
	// one dial succeeds.
	verifyAddrEvery = 5 * time.Second
)

// Votes and verdicts: how long other members may take to contradict an accusation. The less
// reliable the accuser, the longer the wait. Every wait ends before the votes expire.
const (
	// crashObjectionWait is how long partners may take to contradict a vote that a member's address
	// refuses connections: a few round trips within one site.
	crashObjectionWait = 100 * time.Millisecond

	// silenceObjectionWait is how long partners may take to contradict a vote that a member is
	// silent: one tick, because they may be about to notice it themselves, and a few round trips.
	silenceObjectionWait = 300 * time.Millisecond

	// verdictConfirmWait is how long a member and its partners may take to contradict a verdict
	// that came from SWIM or from a table exchange. It allows three attempts to answer.
	verdictConfirmWait = time.Second

	// degradedObjectionWait replaces silenceObjectionWait if the accuser is out of rotation itself,
	// or hears few partners. Such an accuser may lose four of five packets, so it needs time to ask
	// repeatedly.
	degradedObjectionWait = 2 * time.Second

	// renewAccusationEvery is how often a partner repeats an accusation that still holds.
	renewAccusationEvery = 2 * time.Second

	// voteRequestRetryEvery is how often partners are asked again while they disagree with SWIM.
	// Together with verdictConfirmWait it is less than voteTTL; otherwise the last answers would
	// expire before the next ones arrive.
	voteRequestRetryEvery = 3 * time.Second

	// voteTTL is how long a vote counts. Its sender renews it every renewAccusationEvery, so one
	// renewal may be lost.
	voteTTL = 5 * time.Second

	// refuteWait is how long a member is suspect at least before silence makes it failed. A member
	// that loses four of five packets needs that long to learn of the suspicion and answer. (sim)
	refuteWait = 3 * time.Second

	// suspectTimeout is how long a suspect must be silent before its partners declare it failed
	// without SWIM's verdict. That verdict is late when most members are dead, because each of them
	// delays SWIM's next ping. The value is several times SWIM's normal detection time.
	suspectTimeout = 30 * time.Second

	// dampedSuspectTimeout is how long a member that has been flapping must be silent before SWIM's
	// verdict on it counts. Until then it may be partly reachable, and would alternate between
	// failed and suspect. (sim)
	dampedSuspectTimeout = 60 * time.Second

	// stallWindow is how long after a stall of this process an accusation is attributed to the
	// stall. It covers the silence until it is noticed, a vote and its answer. It also bounds how
	// long timeouts run slower after a stall.
	stallWindow = 3 * time.Second
)

// Outages of the local member. An outage soon after the previous one is a relapse, and is damped:
// the member must stay healthy for minDamping to maxDamping before it returns to rotation.
// massOutageWindow and partitionWindow tell a network partition from a relapse.
const (
	// muteAfter is how long most partners must accuse the local member, while it hears them, before
	// it concludes that its outbound packets are lost (Mute).
	muteAfter = time.Second

	// refuteGoneEvery limits how often the local member refutes a record that says it is gone.
	refuteGoneEvery = time.Second

	// massOutageWindow is the time in which a third of the members must leave rotation for that to
	// count as a partition. All partners notice a partition within two heartbeats and reach their
	// verdicts. The window also covers the later verdicts on members whose own partners have all
	// failed.
	massOutageWindow = 3 * time.Second

	// partitionWindow is how long after a partition the other side may still take the local member
	// out of rotation or declare it failed: SWIM's verdict comes some ten seconds later.
	partitionWindow = 20 * time.Second

	// minDamping is how long a member must be healthy before its second return to rotation. It
	// doubles with each relapse, up to maxDamping. It must exceed the 20 s for which a flapping
	// link may work between two outages.
	minDamping = 30 * time.Second
	maxDamping = 300 * time.Second

	// relapseWindow is how long a member must stay in rotation before its next return is undamped
	// again. (sim)
	relapseWindow = 300 * time.Second

	// singleOutageWindow is how long after a single outage a member must be in rotation before
	// dampedSuspectTimeout no longer delays its failure. After repeated outages that takes relapseWindow.
	singleOutageWindow = time.Minute
)

// Gossip and anti-entropy. An exchange of tables waits for minSyncInterval, which is longer than
// the pause between two rebroadcast batches.
const (
	// refutePromptEvery is how often a member that is heard but out of rotation is sent its own
	// record, so that it can refute it.
	refutePromptEvery = time.Second

	// rebroadcastEvery is the pause between two batches after the first rebroadcastBurst. When many
	// members change at once, each hop takes that long. (sim)
	rebroadcastEvery = 250 * time.Millisecond

	// replayWindow is how long a change is replayed to a new ring neighbour. The ring may take that
	// long to close after a partition.
	replayWindow = 10 * time.Second

	// minSyncInterval is how long two tables may differ before they are exchanged, because recent
	// changes are still spreading. The interval between exchanges doubles from there up to
	// maxSyncInterval, or syncIntervalPerMember for each member if that is longer. Larger tables
	// are thus exchanged less often, and the traffic of one member does not grow with the cluster.
	minSyncInterval       = time.Second
	maxSyncInterval       = 5 * time.Second
	syncIntervalPerMember = 100 * time.Millisecond

	// udpBlockedAfter is how long all pings may go unanswered before UDP counts as blocked. Tables
	// are then exchanged over TCP every fallbackSyncEvery, without a sign that they differ. For the
	// pings to a single partner the limit is ackWaitPerMember longer for each member: SWIM pings
	// one member every 2 s, each once per round but in a new order, so almost two rounds may pass
	// between two pings to the same member.
	udpBlockedAfter   = 15 * time.Second
	fallbackSyncEvery = 30 * time.Second
	ackWaitPerMember  = 4 * time.Second

	// fetchMetadataAfter is how long announced metadata (tags and services) may take to arrive
	// before a tick requests it. The interval doubles up to maxSyncInterval, and the requests
	// continue while the owner may be alive.
	fetchMetadataAfter = 100 * time.Millisecond

	// newestMetadataWait is how long after its first table a new member waits for metadata that is
	// not essential: newer versions, and the metadata of suspects. In a large cluster some metadata
	// is always changing.
	newestMetadataWait = time.Second

	// maxMetadataWait is how long after its first table a new member waits for the metadata of a
	// member in rotation. By then it has asked the owner and others several times. Metadata that no
	// member has, or that this version cannot read, must not block the use of all other services.
	maxMetadataWait = 30 * time.Second
)

// Lost (failed, forgotten or unreachable) members: how often they are dialled, and how long they
// are remembered.
const (
	// A lost member is dialled again after minReconnectWait, doubling up to maxReconnectWait.
	minReconnectWait = 250 * time.Millisecond
	maxReconnectWait = 2 * time.Second

	// forgottenReconnectWait is how often a forgotten member is dialled. Both sides of a partition
	// may have forgotten each other, and nothing else would reunite them.
	forgottenReconnectWait = time.Minute

	// reconnectEvery is the interval between dials to lost members, all of them together. That
	// keeps the rate low even with 150 dead members.
	reconnectEvery = 600 * time.Millisecond

	// joinGrace is how long a new member may take to join its seeds. Until then its table lists no
	// other members, so the table does not show which cluster the member belongs to. It is the
	// smallest age that the wire format can carry.
	joinGrace = time.Second

	// verdictLag is how long after a member's exit its state may still change in the local table,
	// with a margin: the slowest verdict takes a minute. The member may therefore have restarted
	// this long before the state change.
	verdictLag = 2 * time.Minute

	// ephemeralRetention is how long an ephemeral member (one whose name will not be used again) is
	// shown after it has failed or left: long enough to be seen by a person, and by a scrape of the
	// metrics.
	ephemeralRetention = time.Minute

	// replacedRetention is how long a replaced instance is remembered, so that no late message
	// revives it. It is longer than the interval of exchanges. A forgotten instance is remembered
	// at least as long as a failed one, so that a member that was down learns of it on its return.
	replacedRetention = time.Hour
)
