package core

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// hearOnly silences all members except the given ones.
func (r *fixture) hearOnly(heard ...*memberRow) {
	for _, o := range r.table.byID {
		r.quiet[o.ID] = !slices.Contains(heard, o)
	}
}

// shownAs returns id's state and cause in this peer's view, such as "suspect overdue".
func (r *fixture) shownAs(id ID) string {
	in, _ := r.Shown(id)
	return verdict(in.ShownState, in.ShownCause)
}

// A peer that has lost most of its partners cannot tell which members are still running. It shows a
// member as alive, and vouches for it to others, only after a new sign of life.
func TestLosingMostNeighboursMakesSilentMembersSuspect(t *testing.T) {
	r := newFixture(t, 7)
	heard := recOf(4).ID
	beats := recOf(5).ID
	dead := recOf(6).ID
	for i := range 7 {
		r.quiet[recOf(i).ID] = recOf(i).ID != heard
	}
	r.wait(silentAfter + 3*TickEvery)
	r.now += TickEvery
	r.step(Beats{Beats: []Beat{{Peer: beats, Count: 1 << 20}}})
	for id, want := range map[ID]string{heard: "alive", beats: "suspect", dead: "suspect"} { // a relayed heartbeat does not clear a silent partner
		if in, _ := r.Shown(id); in.ShownState.String() != want || in.State != Alive {
			t.Errorf("member %d is shown as %v and is %v in the table, want %s and alive", id, in.ShownState, in.State, want)
		}
	}
	for _, rec := range r.Table(nil) {
		if doubted := rec.Cause != NoCause; rec.State != Alive || doubted != (rec.ID != heard && rec.ID != r.self.ID) {
			t.Errorf("Table() has member %d as %v %v, want alive, with a cause only if the member has been silent", rec.ID, rec.State, rec.Cause)
		}
	}
	other := newFixture(t, 2)
	other.step(Table{From: recOf(1).ID, Records: r.Table(nil)})
	for id, want := range map[ID]State{heard: Alive, dead: Suspect} {
		if o := other.table.rows[id]; o == nil || o.State != want {
			t.Errorf("a peer that merged the table has member %d as %v, want %v", id, o, want)
		}
	}
	clear(r.quiet)
	r.wait(2 * TickEvery)
	if in, _ := r.Shown(dead); in.ShownState != Alive || r.confidence.doubtSince != 0 {
		t.Errorf("after all neighbours are heard again, the member is shown as %v, want alive and the view trusted", in.ShownState)
	}
}

// A peer doubts its view when it hears from no more than a third of its partners.
func TestPeerDistrustsViewWhenOnlyAThirdOfNeighboursRespond(t *testing.T) {
	for _, tt := range []struct {
		members, heard int
		want           bool
	}{
		{3, 1, false},
		{4, 1, true},
		{4, 2, false},
		{7, 2, true},
		{7, 3, false},
		{50, 1, true},
		{50, 3, true}, // silent partners make it watch extra members
		{50, 4, false},
	} {
		r := newFixture(t, tt.members)
		r.hearOnly(r.watches.partners[:tt.heard]...)
		r.wait(silentAfter + 4*TickEvery + maxFailedRollCalls*silenceObjectionWait)
		if got := r.confidence.doubtSince > 0; got != tt.want {
			t.Errorf("%d of %d neighbours responding: peer distrusts its view = %v, want %v", tt.heard, len(r.watches.partners), got, tt.want)
		}
	}
}

// Four of six partners refuse connections, so they are known to be down or behind a firewall. Their
// silence must not make this member doubt its view of the cluster.
func TestPeerTrustsViewDespiteRefusedConnections(t *testing.T) {
	r := newFixture(t, 7)
	for i := 3; i < 7; i++ {
		r.subject = r.table.rows[recOf(i).ID]
		r.votes("rhh")
	}
	r.wait(silentAfter + 2*TickEvery)
	if r.confidence.doubtSince > 0 || len(r.watches.partners) != 6 {
		t.Errorf("peer distrusts its view = %v with %d neighbours, want false with 6 neighbours", r.confidence.doubtSince > 0, len(r.watches.partners))
	}
}

// A newcomer gives its partners time to respond before it doubts its view or considers itself cut
// off.
func TestNewMemberWaitsForNeighboursBeforeReportingIsolation(t *testing.T) {
	for _, tt := range []struct {
		members       int
		wait          time.Duration
		doubt, cutOff bool
	}{
		{7, silentAfter - redialAfter, false, false},
		{7, silentAfter, false, false},
		{7, silentAfter + TickEvery, true, true},
		{3, silentAfter, false, false}, // the one-third rule needs more than two partners
		{3, silentAfter + TickEvery, true, true},
	} {
		r := newLoneFixture(t)
		r.step(Table{From: recOf(1).ID, Records: tableOf(tt.members)})
		r.hearOnly()
		r.wait(tt.wait)
		if doubt := r.confidence.doubtSince > 0; doubt != tt.doubt || r.Stats().CutOff != tt.cutOff {
			t.Errorf("case %+v: peer distrusts its view = %v, CutOff = %v, want the case's doubt and cutOff", tt, doubt, r.Stats().CutOff)
		}
	}
}

// On a slow link, a partner's first stream may take longer than silentAfter to open. The peer must
// not doubt its view while it waits, even if more members join in the meantime.
func TestPeerTrustsViewWhileStillConnectingToNewNeighbours(t *testing.T) {
	for age, want := range map[time.Duration]bool{streamOpensWithin: false, streamOpensWithin + 2*TickEvery: true} {
		r := newFixture(t, 2)
		join := func(members int) {
			r.step(Table{From: r.subject.ID, Records: tableOf(members)})
			r.hearOnly(r.subject)
		}
		join(3)
		r.wait(age - time.Second)
		join(5)
		r.wait(time.Second)
		if got := r.confidence.doubtSince > 0; got != want {
			t.Errorf("%v after the first new member joined: peer distrusts its view = %v, want %v", age, got, want)
		}
	}
}

// When a partition heals, a broken stream may deliver its last bytes before the partner refutes.
// The time allowed for opening a new stream starts at the refutation.
func TestRefutationRestartsStreamOpenTimeout(t *testing.T) {
	for age, want := range map[time.Duration]bool{streamOpensWithin: false, streamOpensWithin + 2*TickEvery: true} {
		r := newFixture(t, 5)
		r.wait(TickEvery)
		r.hearOnly(r.subject)
		r.wait(redialAfter)
		for i := 1; i <= 3; i++ {
			r.receiveOwnNews("2 alive", recOf(i).ID)
		}
		r.wait(age)
		if got := r.confidence.doubtSince > 0; got != want {
			t.Errorf("%v after the refutations: peer distrusts its view = %v, want %v", age, got, want)
		}
	}
}

// After hearing from too few partners for two ticks, a peer doubts its view. From then on, it shows
// a member as alive only after a new sign of life.
func TestDistrustedViewShowsMemberAliveOnlyAfterNewContact(t *testing.T) {
	r := newFixture(t, 200)
	heard := r.ringMemberAt(1)
	unproven := r.ringMemberAt(2)
	far := r.ringMemberAt(100)
	crashed := r.ringMemberAt(101)
	r.receiveOwnNews("1 failed crashed", crashed.ID)
	want := func(why string, id ID, want string) {
		t.Helper()
		if got := r.shownAs(id); got != want {
			t.Errorf("%s: the member is shown as %q, want %q", why, got, want)
		}
	}
	r.hearOnly(heard)
	r.wait(silentAfter + 50*time.Millisecond)
	want("a far member after one tick", far.ID, "alive")
	want("a partner that only this peer misses", unproven.ID, "alive")
	r.wait(50 * time.Millisecond)
	want("a far member after two ticks", far.ID, "suspect overdue")
	want("a partner that is heard", heard.ID, "alive")

	r.subject = unproven
	r.setOwnEvidence(NoEvidence)
	r.now += TickEvery
	r.step(Beats{[]Beat{{Peer: far.ID, Count: 1, Age: time.Second}}})
	want("a heartbeat from before the doubt", far.ID, "suspect overdue")
	r.step(Beats{[]Beat{{Peer: far.ID, Count: 2}, {Peer: unproven.ID, Count: 2}}})
	want("a new heartbeat", far.ID, "alive")
	want("a new heartbeat of a partner that is not silent yet", unproven.ID, "alive")
	r.step(Gossip{From: recOf(200).ID, Records: []Record{recOf(200)}})
	want("a newcomer", recOf(200).ID, "alive")

	for _, rec := range r.Table(nil) {
		if rec.ID == crashed.ID && rec.Cause != Crashed {
			t.Errorf("Table() has the crashed member as %q, want the cause crashed", formatRec(&rec))
		}
	}
}

// A peer that was cut off trusts its view again once it hears from every partner in rotation,
// provided that there are enough of them. Each letter is one partner: h is heard again, q is quiet,
// and s is quiet and suspect.
func TestPeerTrustsViewAgainOnceNeighboursRespond(t *testing.T) {
	for partners, ends := range map[string]bool{"hhhhhh": true, "hhhhhq": false, "hhhhhs": true, "hhssss": false, "ss": false} {
		r := newFixture(t, len(partners)+1)
		r.hearOnly()
		r.wait(silentAfter + TickEvery)
		for i, p := range partners {
			id := recOf(i + 1).ID
			r.quiet[id] = p != 'h'
			if p == 's' {
				r.receiveOwnNews("1 suspect overdue", id)
			}
		}
		r.wait(TickEvery)
		if got := r.confidence.doubtSince == 0; got != ends {
			t.Errorf("neighbour states %s (h = responding, s = suspect): peer trusts its view again = %v, want %v", partners, got, ends)
		}
	}
}

// A peer that hears few partners waits degradedObjectionWait for objections before it reaches a
// verdict, even with a majority.
func TestSuspicionIsDelayedWhenFewNeighboursRespond(t *testing.T) {
	r := newFixture(t, 7)
	r.hearOnly(r.table.rows[recOf(1).ID], r.table.rows[recOf(2).ID])
	r.wait(silentAfter + TickEvery)
	r.votes("ssss..")
	r.wait(degradedObjectionWait - 50*time.Millisecond)
	if r.subject.State != Alive {
		t.Errorf("member state before the extended wait for opposing votes = %v, want alive", r.subject.State)
	}
	r.wait(50 * time.Millisecond)
	if r.subject.State != Suspect {
		t.Errorf("member state after the extended wait for opposing votes = %v, want suspect", r.subject.State)
	}
}

// A peer that hears from no other member makes no accusations, and shows only itself as alive.
func TestIsolatedPeerDoesNotVoteAgainstOtherMembers(t *testing.T) {
	r := newFixture(t, 4)
	for i := 1; i < 4; i++ {
		r.quiet[recOf(i).ID] = true
	}
	r.wait(silentAfter - 50*time.Millisecond)
	if r.confidence.cutOff {
		t.Fatal("the peer considers itself isolated before the silentAfter timeout, want it to wait")
	}
	r.sends = nil
	r.wait(silenceObjectionWait + 100*time.Millisecond)
	for _, s := range r.sends {
		if v, ok := s.Msg.(Vote); ok && v.Evidence.accuses() {
			t.Errorf("the isolated peer voted against member %d, want no such vote", v.About)
		}
	}
	for i := range 4 {
		want := "suspect overdue"
		if i == 0 {
			want = "alive"
		}
		in, _ := r.Shown(recOf(i).ID)
		if got := verdict(in.ShownState, in.ShownCause); got != want {
			t.Errorf("member %d is shown %q, want %q", i, got, want)
		}
		if i > 0 && in.State != Alive {
			t.Errorf("member %d is %v in the table, want alive", i, in.State)
		}
	}
	if r.self.State != Suspect || r.self.Cause != Deaf {
		t.Errorf("own state and cause = %v %v, want suspect with the cause \"deaf\" (receives no packets)", r.self.State, r.self.Cause)
	}
	clear(r.quiet)
	r.wait(recoverTicks * TickEvery)
	for i := range 4 {
		if in, _ := r.Shown(recOf(i).ID); in.ShownState != Alive {
			t.Errorf("after the isolation ended, member %d is shown as %v, want alive", i, in.ShownState)
		}
	}
	if r.self.State != Alive || r.self.Incarnation != 2 {
		t.Errorf("own incarnation and state = %d %v, want \"2 alive\"", r.self.Incarnation, r.self.State)
	}
}

// A peer that stays cut off eventually shows all other members as failed, even if it stalls at the
// deadline. That includes members that it does not watch and that SWIM has not reported.
func TestIsolatedPeerEventuallyShowsOthersFailed(t *testing.T) {
	const members = 200
	r := newFixture(t, members)
	for i := 1; i < members; i++ {
		r.quiet[recOf(i).ID] = true
	}
	r.wait(silentAfter + suspectTimeout - TickEvery)
	for _, want := range []string{"suspect overdue", "failed unreachable"} {
		for i := 1; i < members; i++ {
			in, _ := r.Shown(recOf(i).ID)
			if got := verdict(in.ShownState, in.ShownCause); got != want {
				t.Fatalf("after %v of isolation, member %d is shown as %q, want %q", r.now-r.confidence.cutOffAt, i, got, want)
			}
		}
		r.now += 3 * time.Second
		r.tickNow()
	}
}

// A peer that is cut off shows a member as failed as soon as SWIM declares the member dead.
func TestIsolatedPeerShowsMemberFailedWhenSWIMReportsItDead(t *testing.T) {
	r := newFixture(t, 50)
	far := r.ringMemberAt(25).ID
	r.hearOnly()
	r.wait(silentAfter + TickEvery)
	r.step(SwimStatus{Peer: far, Dead: true})
	if got := r.shownAs(far); got != "failed unreachable" || r.table.rows[far].State != Alive {
		t.Errorf("the member is shown as %q, want \"failed unreachable\"; its state in the table is %v, want alive", got, r.table.rows[far].State)
	}
}

// A peer that is cut off does not vote, and does not act on reports of silence. It still acts on
// refused connections.
func TestIsolatedPeerActsOnlyOnRefusedConnections(t *testing.T) {
	for _, members := range []int{3, 4} {
		r := newFixture(t, members)
		r.hearOnly()
		r.wait(silentAfter + 2*TickEvery)
		r.sends = nil
		for i := 1; i < members-1; i++ {
			r.receiveVote(Vote{From: recOf(i).ID, Evidence: Silent, WantsReply: true})
		}
		r.wait(degradedObjectionWait)
		if r.subject.State != Alive || !r.confidence.cutOff {
			t.Errorf("cluster of %d: cutOff = %v, member state = %v, want true and alive", members, r.confidence.cutOff, r.subject.State)
		}
		if got := r.sentVotes(); len(got) > 0 {
			t.Errorf("cluster of %d: the isolated peer sent the votes %+v, want none", members, got)
		}
		r.votes("rr")
		if r.subject.State != Failed {
			t.Errorf("cluster of %d: member state after two refused connections = %v, want failed", members, r.subject.State)
		}
	}
}

// Once all other members are known to have left, a peer no longer considers itself cut off.
func TestPeerIsNotIsolatedAfterAllOthersLeave(t *testing.T) {
	r := newFixture(t, 3)
	r.hearOnly()
	r.wait(silentAfter + TickEvery)
	for i, want := range []bool{true, false} {
		r.receiveOwnNews("1 left", recOf(i+1).ID)
		r.wait(TickEvery)
		if r.Stats().CutOff != want {
			t.Errorf("after %d of the 2 other members left: CutOff = %v, want %v", i+1, !want, want)
		}
	}
}

// A peer logs a warning when it is cut off. When it hears from a partner again, it logs the
// recovery and immediately dials the other partners and the failed members.
func TestPeerLogsAndRedialsWhenIsolationEnds(t *testing.T) {
	r := newFixture(t, 5)
	logged := func(level LogLevel, text string) bool {
		return slices.ContainsFunc(r.out.Logs, func(l Log) bool { return l.Level == level && strings.Contains(l.Text, text) })
	}
	r.hearOnly()
	r.wait(silentAfter)
	r.wait(50 * time.Millisecond)
	if !logged(LogWarn, "cut off") {
		t.Errorf("logs = %v, want a warning that this peer is isolated", r.out.Logs)
	}
	heard := recOf(1).ID
	idle := recOf(2).ID
	lost := recOf(4).ID // the dial to member 3 stays pending
	r.receiveOwnNews("1 failed crashed", lost)
	r.step(DialDone{Peer: heard, Result: TimedOut})
	r.step(DialDone{Peer: idle, Result: TimedOut})
	out := r.step(HeardAgain{Peer: heard})
	if !logged(LogInfo, "responding again") {
		t.Errorf("logs = %v, want a line saying that neighbours are responding again", out.Logs)
	}
	if len(out.Dials) != 1 || out.Dials[0].Peer != idle {
		t.Errorf("dials = %v, want only member %d", out.Dials, idle)
	}
	if got := r.contacted(TickEvery); got[lost] != 1 {
		t.Errorf("members contacted = %v, want one with the failed member %d", got, lost)
	}
}

// A peer that doubts its view shows a member as alive as soon as that member acknowledges a ping.
func TestPingAckMarksMemberAliveInDistrustedView(t *testing.T) {
	r := newFixture(t, 200)
	far := r.ringMemberAt(100).ID
	r.hearOnly(r.ringMemberAt(1))
	r.wait(silentAfter + 2*TickEvery)
	before := r.shownAs(far)
	r.step(Ack{Peer: far, Hash: r.Hash()})
	if before != "suspect overdue" || r.shownAs(far) != "alive" {
		t.Errorf("the member is shown as %q before its ack and %q after, want \"suspect overdue\" before and \"alive\" after", before, r.shownAs(far))
	}
}

// A peer treats unanswered pings as a sign of blocked UDP only if it still hears from its partners.
func TestIsolatedPeerDoesNotAssumeBlockedUDP(t *testing.T) {
	for _, heard := range []bool{true, false} {
		r := newFixture(t, 3)
		if !heard {
			r.hearOnly()
		}
		r.wait(udpBlockedAfter + TickEvery)
		r.step(HeardAgain{Peer: r.subject.ID})
		if got := r.now-r.antiEntropy.lastAckAt > udpBlockedAfter; got != heard {
			t.Errorf("with neighbours responding = %v: peer considers UDP blocked = %v, want %v", heard, got, heard)
		}
	}
}

// A single silent partner can keep a peer in doubt for a long time. Signs of life from that period
// are discarded when most partners fall silent again, or when the last one does.
func TestOldHeartbeatsAreDiscardedWhenNeighboursFallSilentAgain(t *testing.T) {
	for why, recovers := range map[string]bool{"few are heard again": true, "none is heard": false} {
		r := newFixture(t, 200)
		far := r.ringMemberAt(100).ID
		r.hearOnly(r.ringMemberAt(1))
		r.wait(silentAfter + TickEvery)
		var last []*memberRow
		if recovers {
			r.quiet = map[ID]bool{r.ringMemberAt(2).ID: true}
			last = []*memberRow{r.ringMemberAt(1)}
		}
		r.wait(time.Second)
		r.step(Beats{[]Beat{{Peer: far, Count: 1}}})
		if got := r.shownAs(far); got != "alive" || r.confidence.doubtSince == 0 {
			t.Fatalf("%s: the member is shown as %q, want \"alive\"; peer distrusts its view = %v, want true", why, got, r.confidence.doubtSince > 0)
		}
		r.hearOnly(last...)
		r.wait(silentAfter + TickEvery)
		if got := r.shownAs(far); got != "suspect overdue" {
			t.Errorf("%s: an unwatched member is shown as %q, want \"suspect overdue\"", why, got)
		}
	}
}

// A broken link keeps this peer from hearing one partner. The peer trusts its view again when
// another member reports hearing that partner.
func TestPeerTrustsViewAgainDespiteOneBrokenLink(t *testing.T) {
	r := newFixture(t, 7)
	r.hearOnly()
	r.wait(silentAfter + TickEvery)
	clear(r.quiet)
	r.quiet[r.subject.ID] = true
	r.wait(TickEvery)
	r.vote(1, Hears)
	r.wait(TickEvery)
	if got := r.shownAs(r.subject.ID); r.confidence.doubtSince > 0 || got != "alive" {
		t.Errorf("peer distrusts its view = %v, want false; the neighbour is shown as %s, want alive", r.confidence.doubtSince > 0, got)
	}
}
