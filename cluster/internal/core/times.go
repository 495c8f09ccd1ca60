package core

import "time"

// The time constants of membership, each with its derivation. A figure marked
// (sim) comes from simulations of 16 to 300 members under loss, half-broken links
// and partitions.
const (
	// TickEvery is how often the owner steps the core with a Tick. Silence is noticed at
	// most one tick late, and five wake-ups a second cost an idle agent less CPU time
	// than its packets.
	TickEvery = 200 * time.Millisecond

	// BeatEvery is how often a watch stream carries a beat: two beats may be lost
	// or late before silentAfter.
	BeatEvery = 750 * time.Millisecond

	// silentAfter is how long a partner may be silent before it is accused. Two beats and
	// a tick fit, so that one beat delayed by TCP's first retransmission (200 ms) causes
	// no accusation. With a tick and two round trips a silent host leaves rotation in
	// less than two seconds.
	silentAfter = 1600 * time.Millisecond

	// redialAfter is the silence after which a partner is dialled again: its stream may
	// be stalled while its host is healthy. This leaves 600 ms for the answer.
	redialAfter = time.Second

	// crashWait is how long partners may take to contradict a refused connection: a few
	// round trips within one site.
	crashWait = 100 * time.Millisecond

	// silenceWait is how long partners may take to contradict silence: one tick, because
	// they may be about to notice it themselves, and a few round trips.
	silenceWait = 300 * time.Millisecond

	// doubtWait is how long partners may take to contradict a peer that is out of
	// rotation itself: if it loses four of five packets, one of five answers arrives.
	doubtWait = 2 * time.Second

	// askWait is how long a member and its partners may take to contradict a verdict of
	// SWIM or of a table exchange: three tries of the answer.
	askWait = time.Second

	// buryAfter is how long a suspect must be silent before its partners declare it
	// failed without SWIM's verdict. That verdict is late when most members are dead,
	// because each of them delays SWIM's next ping. buryAfter is several times what SWIM
	// normally takes.
	buryAfter = 30 * time.Second

	// askAgain is how often partners are asked again while they disagree with SWIM.
	// Together with askWait it is less than voteLife; otherwise the last answers would
	// expire before the next ones arrive.
	askAgain = 3 * time.Second

	// voteLife is how long a vote counts. Its sender renews it every renewEvery, so one
	// renewal may be lost.
	voteLife   = 5 * time.Second
	renewEvery = 2 * time.Second

	// tellEvery is how often a member that is heard, but out of rotation, is told so.
	tellEvery = time.Second

	// relapseWithin is how long a member must stay in rotation before its next return is
	// undamped again. (sim)
	relapseWithin = 300 * time.Second

	// cleanFirst is how long a member must be healthy before its second return. It
	// doubles with each relapse, up to cleanMost. It must exceed the 20 s for which a
	// flapping link may work between two outages.
	cleanFirst = 30 * time.Second
	cleanMost  = 300 * time.Second

	// unheardFor is how long a member that was damped must be silent before SWIM's
	// verdict on it counts. Until then it may be half broken, and would alternate between
	// failed and suspect. (sim)
	unheardFor = 60 * time.Second

	// proveEvery is how often a partner dials a member that it hears, until a dial
	// succeeds.
	proveEvery = 5 * time.Second

	// massWithin: if a third of the members leave rotation within this time, the network
	// has broken. All partners notice that within two beats, and decide. By then it is also
	// known which of those that had to announce it have failed.
	massWithin = 3 * time.Second

	// splitWithin is how long after such a break the other side may have taken this peer
	// out of rotation, or declared it failed: SWIM's verdict comes some ten seconds
	// later.
	splitWithin = 20 * time.Second

	// denyEvery is how often a peer refutes that it is gone.
	denyEvery = time.Second

	// stallWithin is how soon after this process did not run an accusation is attributed
	// to that: the silence until it was noticed, a vote and its answer. For at most as long
	// it is patient with others.
	stallWithin = 3 * time.Second

	// stalledAfter is when a beat without an echo counts as delayed: more than TCP's
	// first retransmission and a round trip.
	stalledAfter = 250 * time.Millisecond

	// hopelessAfter is when a beat without an echo no longer indicates lost packets, but
	// a broken stream, which TCP_USER_TIMEOUT then ends.
	hopelessAfter = 2500 * time.Millisecond

	// lossyTicks is 6 s in ticks: the time constant of the moving average of delayed
	// time.
	lossyTicks = 30

	// Shares of time in 1/1024: a link is bad above lossyAbove, for the median of
	// all partners, and good again below lossyBelow. Uniform loss of 30 % stays
	// below 0.37 almost always, and loss of 80 % one way above 0.5 in nine looks of
	// ten. (sim)
	lossyAbove = 512
	lossyBelow = 154
	// lateShare divides these limits for beats from the partners, which count as late
	// only after a beat interval and stalledAfter.
	lateShare = 3

	// muteAfter is how long most partners must accuse a peer that hears them before it is
	// mute.
	muteAfter = time.Second

	// recoverTicks is how many ticks without trouble end a trouble that this peer noticed
	// itself.
	recoverTicks = 2

	// differsFor is how long two tables may differ before they are exchanged, because
	// recent changes are still spreading. The interval between exchanges doubles from
	// there up to exchangeMost, or perMember for each member if that is longer. So a
	// cluster in which something always changes costs the same at any size.
	differsFor   = time.Second
	exchangeMost = 5 * time.Second
	perMember    = 100 * time.Millisecond

	// blindAfter is how long no ping may be answered before tables are exchanged over TCP
	// without a sign that they differ: UDP is blocked. For the pings to one partner alone
	// it is perPing longer for each member. SWIM pings one every 2 s, each once in a round
	// but in a new order, so almost two rounds may pass between two pings to the same one.
	// blindEvery is the interval of these exchanges.
	blindAfter = 15 * time.Second
	blindEvery = 30 * time.Second
	perPing    = 4 * time.Second

	// A lost member is dialled again after firstRetry, doubling up to lastRetry. All lost
	// members together get retryRate dials a second, and retryBurst at once: enough to
	// find ten members at a start without seeds, and few enough with 150 dead ones.
	firstRetry = 250 * time.Millisecond
	lastRetry  = 2 * time.Second
	retryRate  = 2
	retryBurst = 16

	// forgottenRetry is how often a forgotten member is dialled. Both sides of a
	// partition may have forgotten each other, and nothing else would reunite them.
	forgottenRetry = time.Minute

	// ephemeralFor is how long an ephemeral member is shown after it has failed or left:
	// long enough to be seen by a person, and by a scrape of the metrics.
	ephemeralFor = time.Minute

	// fetchAfter is how long after its announcement a record may arrive before its owner
	// is asked for it. The interval doubles up to exchangeMost, and asking continues
	// while the owner may answer.
	fetchAfter = 100 * time.Millisecond

	// recordsMost is how long after its first table a peer waits for the members'
	// records. Most arrive with the table. The others are requested after fetchAfter, and
	// again after twice and four times that.
	recordsMost = time.Second

	// unknownTries is how often an instance that only SWIM knows is contacted.
	unknownTries = 5

	// never is later than all times.
	never = time.Duration(1<<63 - 1)

	// replacedFor is how long a replaced instance is remembered, so that no late message
	// revives it: longer than the interval of exchanges. A forgotten one is remembered at
	// least as long as a failed one, so that a peer that was down learns of it when it
	// returns.
	replacedFor = time.Hour
)

const (
	// slowerBy is how much slower time counts for a peer that is patient: as much as the
	// local health multiplier of Lifeguard stretches the timeouts of SWIM.
	slowerBy = 8
	// watchWidth is how many members a peer watches on either side of it on the ring. Six
	// partners still have a majority if two of them are dead.
	watchWidth = 3
	// walkLimit bounds how far a walk on the ring goes past suspects.
	walkLimit = 64
	// repeatTicks is after how many ticks a peer sends its record to everybody again:
	// gossip has reached most members by then, and the others would find out by comparing
	// tables, which takes seconds.
	repeatTicks = 3
	// directSends is the size up to which each member that decides something tells all
	// others. In a larger cluster neighbours share that work.
	directSends = 64
	// selfSends is how many members a peer tells about itself: only one member sends these
	// datagrams.
	selfSends = 512
	// toldBy is how many partners tell each member of a large cluster about a verdict:
	// one may be dead too, or its datagram lost.
	toldBy = 2
	// maxRetellings bounds the verdicts whose tellers may turn out to have failed.
	maxRetellings = 1_024
	// maxLive bounds the members that may be alive, because records can be forged.
	maxLive = 16_384
	// maxGone bounds the instances that are out of the ring; the oldest are dropped first.
	maxGone = 4_096
	// fetchBurst is how many records are requested in one tick, so that a new member in a
	// cluster of thousands is not flooded with answers.
	fetchBurst = 64
	// maxVotes bounds the votes on one member.
	maxVotes = 16
	// maxUnknown bounds the instances known to SWIM alone.
	maxUnknown = 1_024
	// digestBeats is how many heartbeats travel with the answer to a ping.
	digestBeats = 64
)
