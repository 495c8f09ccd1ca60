package core

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// A peer watches three members on each side of the ring and dials those on one side. It watches one
// extra member for each suspect among them.
func TestPeerWatchesThreeMembersOnEachSideOfTheRing(t *testing.T) {
	for _, n := range []int{1, 2, 3, 4, 7, 8, 50} {
		c, _, _ := coreOf(n)
		if want := min(n-1, 2*watchWidth); len(c.watches.partners) != want {
			t.Errorf("cluster of %d: the peer watches %d neighbours, want %d", n, len(c.watches.partners), want)
		}
		succ := 0
		for _, p := range c.watches.partners {
			if p.watch.isDialer {
				succ++
			}
		}
		if want := min(n-1, watchWidth); succ != want {
			t.Errorf("cluster of %d: the peer dials %d neighbours, want %d", n, succ, want)
		}
	}
	c, _, now := coreOf(50)
	before := slices.Clone(c.watches.partners)
	rec := c.table.export(before[0])
	rec.State = Suspect
	rec.Cause = Deaf
	c.Step(now, Gossip{From: rec.ID, Records: []Record{rec}})
	c.table.ringChanged = true // partners are chosen again only when the ring changes
	c.Step(now, Tick{})
	if len(c.watches.partners) != len(before)+1 || !slices.Contains(c.watches.partners, before[0]) {
		t.Errorf("the peer watches %d neighbours while one is suspect, want %d plus one, including the suspect", len(c.watches.partners), len(before))
	}
}

// A peer watches one extra member for each silent partner.
func TestPeerWatchesOneExtraMemberPerSilentNeighbour(t *testing.T) {
	r := newFixture(t, 50)
	before := len(r.watches.partners)
	for _, p := range r.watches.partners[:2] {
		r.quiet[p.ID] = true
	}
	r.wait(silentAfter + TickEvery)
	if got := len(r.watches.partners); r.confidence.silentPartners != 2 || got != before+2 {
		t.Errorf("got %d silent neighbours and %d in total, want 2 and %d", r.confidence.silentPartners, got, before+2)
	}
}

// Watching is mutual, and a peer votes on exactly the members that it watches.
func TestRingNeighboursWatchEachOther(t *testing.T) {
	for _, n := range []int{2, 5, 7, 8, 13, 40} {
		watches := map[ID][]ID{}
		for i := range n {
			c := New(Config{Self: recOf(i), Seed: uint64(i)}, time.Hour)
			c.Step(time.Hour, Table{From: 1, Records: tableOf(n)})
			for _, p := range c.watches.partners {
				watches[c.self.ID] = append(watches[c.self.ID], p.ID)
			}
			slices.Sort(watches[c.self.ID])
			for _, r := range c.table.byID {
				decides := slices.Contains(c.watches.voteRecipients(nil, r), c.self)
				if decides != (r.watch != nil) {
					t.Errorf("cluster of %d: member %d votes on member %d = %v, but watches that member = %v; want every watcher, and nobody else, to vote", n, c.self.ID, r.ID, decides, r.watch != nil)
				}
			}
		}
		for id, to := range watches {
			for _, o := range to {
				if _, ok := slices.BinarySearch(watches[o], id); !ok {
					t.Errorf("cluster of %d: member %d watches member %d but not the reverse, want mutual watching", n, id, o)
				}
			}
		}
	}
}

// When a partner leaves, the peer closes both streams and stops watching it.
func TestDepartedNeighbourIsNoLongerWatched(t *testing.T) {
	r := newFixture(t, 7)
	rec := r.table.export(r.subject)
	rec.State = Left
	out := r.step(Gossip{From: rec.ID, Records: []Record{rec}})
	if len(out.Closes) != 1 || out.Closes[0] != (Close{Peer: rec.ID}) {
		t.Errorf("Closes = %v, want one entry that closes both streams to the departed member", out.Closes)
	}
	if len(r.watches.partners) != 5 || r.subject.watch != nil {
		t.Errorf("the peer watches %d neighbours after one left, want 5 without the departed member", len(r.watches.partners))
	}
}

// If a member is dropped and watched again within one Step, its old streams are closed and a new
// one is dialled. Dropping it again cancels that dial.
func TestRewatchedMemberGetsANewStream(t *testing.T) {
	r := newFixture(t, 7)
	p := r.watches.partners[0]
	p.watch.dialing = false
	dials := func() bool {
		return slices.ContainsFunc(r.out.Dials, func(d Dial) bool { return d.Peer == p.ID && !d.Probe })
	}
	r.out.reset()
	r.watches.unwatch(p)
	r.detector.updatePartners()
	if !dials() || !p.watch.dialing || len(r.out.Closes) != 1 {
		t.Errorf("Dials = %v, Closes = %v, want a dial and a close for member %v", r.out.Dials, r.out.Closes, p.ID)
	}
	r.watches.unwatch(p)
	if dials() {
		t.Error("a dial is still queued after unwatch, want it cancelled")
	}
}

// A silent partner is redialled before it is accused, with only one dial in flight at a time.
func TestSilentNeighbourIsRedialledBeforeFailureVote(t *testing.T) {
	r := newFixture(t, 4)
	r.quiet[r.subject.ID] = true
	dials := func(d time.Duration) (n int) {
		r.dials = nil
		r.wait(d)
		for _, d := range r.dials {
			if d.Peer == r.subject.ID {
				n++
			}
		}
		return n
	}
	if n := dials(redialAfter); n != 0 {
		t.Errorf("the neighbour was dialled %d times before %v of silence, want 0", n, redialAfter)
	}
	if n := dials(silentAfter - redialAfter); n != 1 {
		t.Errorf("the silent neighbour was dialled %d times before the silentAfter timeout, want 1", n)
	}
	if n := dials(3 * time.Second); n != 0 {
		t.Errorf("%d more dials while one is in flight, want 0", n)
	}
	r.step(DialDone{Peer: r.subject.ID, Result: TimedOut})
	if n := dials(100 * time.Millisecond); n != 1 {
		t.Errorf("%d dials after the first dial timed out, want 1", n)
	}
}

// A handshake counts as hearing from the partner. If the partner's address is unverified, the peer
// dials back.
func TestHandshakeCountsAsSignOfLife(t *testing.T) {
	r := newFixture(t, 4)
	r.setOwnEvidence(Silent)
	if r.subject.watch.evidence != Silent {
		t.Fatal("setup: the evidence on the neighbour is not Silent")
	}
	r.subject.watch.addrVerified = false
	r.subject.watch.dialing = false
	r.dials = nil
	r.step(StreamUp{Peer: r.subject.ID})
	if r.subject.watch.evidence != Hears || !r.watches.hears(r.subject) {
		t.Errorf("evidence after a handshake = %v, want Hears", r.subject.watch.evidence)
	}
	if len(r.dials) != 1 {
		t.Errorf("dials = %v, want one to verify the neighbour's address", r.dials)
	}
	// When a member that is marked as failed connects, the peer sends it that verdict to refute.
	rec := r.table.export(r.subject)
	rec.State = Failed
	rec.Cause = Crashed
	r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
	r.sends = nil
	r.step(StreamUp{Peer: rec.ID})
	if n := newsTo(r.sends, rec.ID, rec.ID); n == nil || n.State != Failed {
		t.Errorf("a failed member that connected was sent %+v, want its failed record", n)
	}
}

// Data received before a stream broke does not prove that the member is alive. Later silence does
// not overwrite the evidence of a crash.
func TestDataBeforeStreamBreakIsNotASignOfLife(t *testing.T) {
	r := newFixture(t, 4)
	before := r.now
	r.now += 10 * time.Millisecond
	r.step(StreamBroken{Peer: r.subject.ID})
	r.step(Tick{Links: []Link{{Peer: r.subject.ID, LastHeard: before}}})
	if r.watches.hears(r.subject) {
		t.Error("hears() = true based on data from before the stream broke, want false")
	}
	r.step(DialDone{Peer: r.subject.ID, Result: Refused})
	r.vote(1, Hears)
	r.vote(2, Hears)
	r.quiet[r.subject.ID] = true
	r.wait(silentAfter + TickEvery)
	if got := r.subject.watch.evidence; got != Refuses {
		t.Errorf("evidence after a refused connection and then silence = %v, want Refuses", got)
	}
}

// A peer is asked to vote on a member while the stream to that member is broken. The peer responds
// once it hears from the member again.
func TestVoteReplyWaitsUntilStreamReopens(t *testing.T) {
	r := newFixture(t, 4)
	r.setOwnEvidence(Hears)
	r.step(StreamBroken{Peer: r.subject.ID})
	r.sends = nil
	r.step(VoteReceived{Vote{About: r.subject.ID, From: recOf(1).ID, Incarnation: 1, Seq: 1, Evidence: Refuses, WantsReply: true}})
	if len(r.sends) != 0 {
		t.Errorf("sent %v while the stream is broken, want no reply yet", r.sends)
	}
	r.step(StreamUp{Peer: r.subject.ID, Outbound: true})
	for _, s := range r.sends {
		if v, ok := s.Msg.(Vote); ok && v.Evidence == Hears && slices.Contains(s.To, recOf(1).ID) {
			return
		}
	}
	t.Errorf("sent %v after the stream reopened, want a Hears vote to the requester", r.sends)
}

// Accusations against a silent suspect are repeated only to that suspect. Otherwise they would
// dominate the traffic after a mass failure.
func TestVotesAgainstSilentSuspectAreRateLimited(t *testing.T) {
	r := newFixture(t, 7)
	r.quiet[r.subject.ID] = true
	r.wait(silentAfter + TickEvery)
	rec := r.table.export(r.subject)
	rec.State = Suspect
	rec.Cause = Overdue
	r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
	r.wait(TickEvery)
	r.sends = nil
	r.wait(3 * renewAccusationEvery)
	n := 0
	for _, s := range r.sends {
		if v, ok := s.Msg.(Vote); ok && v.About == r.subject.ID {
			n += len(s.To)
		}
	}
	if n < 2 || n > 3 {
		t.Errorf("sent %d votes against the suspect in %v, want one every %v", n, 3*renewAccusationEvery, renewAccusationEvery)
	}
}

// If a suspect still sends heartbeats, the peer prompts it to refute once per refutePromptEvery,
// not on every heartbeat.
func TestRequestsToRefuteASuspicionAreRateLimited(t *testing.T) {
	r := newFixture(t, 4)
	rec := r.table.export(r.subject)
	rec.State = Suspect
	rec.Cause = Overdue
	r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
	r.sends = nil
	r.wait(3 * refutePromptEvery)
	n := 0
	for _, s := range r.sends {
		if newsTo([]Send{s}, rec.ID, rec.ID) != nil {
			n++
		}
	}
	if n < 3 || n > 4 {
		t.Errorf("the suspect was prompted to refute %d times in %v, want once every %v", n, 3*refutePromptEvery, refutePromptEvery)
	}
}

// A member that refuses only this peer's connections is shown as unreachable locally, but stays
// alive in the shared table.
func TestLocallyUnreachableMemberStaysAliveInTable(t *testing.T) {
	r := newFixture(t, 7)
	r.votes("rhhhhh")
	r.wait(crashObjectionWait)
	r.wait(TickEvery)
	in, _ := r.Shown(r.subject.ID)
	if got := verdict(in.ShownState, in.ShownCause); got != "suspect unreachable" || r.subject.State != Alive {
		t.Errorf("the member is shown as %q, want \"suspect unreachable\"; its state in the table is %v, want alive", got, r.subject.State)
	}
	r.subject.watch.startedAt = 0
	r.step(StreamUp{Peer: r.subject.ID, Outbound: true})
	if in, _ := r.Shown(r.subject.ID); in.ShownState != Alive {
		t.Errorf("the member is shown as %v after it responded, want alive", in.ShownState)
	}
}

// Inputs with a zero ID, an unknown ID or this peer's own ID leave the table intact.
func TestInputsWithInvalidIDsLeaveTableIntact(t *testing.T) {
	r := newFixture(t, 4)
	for _, id := range []ID{0, r.self.ID, 77, 1 << 63} {
		for _, in := range []Input{
			StreamUp{Peer: id},
			StreamUp{Peer: id, Outbound: true},
			HeardAgain{Peer: id},
			StreamBroken{Peer: id},
			DialDone{Peer: id, Result: Refused},
			SwimStatus{Peer: id},
			SwimStatus{Peer: id, Dead: true},
			Ack{Peer: id},
			Beats{[]Beat{{Peer: id, Count: 1}}},
			VoteReceived{Vote{About: id, From: id}},
			VoteReceived{Vote{About: r.subject.ID, From: id, Incarnation: 1, Evidence: Silent}},
			MetadataVersion{Peer: id, Version: 1},
			Metadata{Peer: id},
			Tick{Links: []Link{{Peer: id, LastHeard: never}}},
			Table{From: id},
			Gossip{From: id},
		} {
			r.step(in)
		}
	}
	r.step(nil)
	checkIndexes(t, r.Core)
	if r.self.State != Alive || r.subject.State != Alive {
		t.Errorf("own state = %v, other member's state = %v, want both alive", r.self.State, r.subject.State)
	}
}

// Stream and dial events are ignored for a member that is not a partner.
func TestStreamEventsOfUnwatchedMembersAreIgnored(t *testing.T) {
	r := newFixture(t, 30)
	r.subject = r.ringMemberAt(15)
	r.playPartnerEvents("in out heard broke refused answered")
	if len(r.sends)+len(r.dials) > 0 || r.subject.watch != nil {
		t.Errorf("sent messages = %v, dials = %v, want none for an unwatched member", r.sends, r.dials)
	}
}

// playPartnerEvents plays events between this peer and the subject, one word per millisecond. A
// duration runs ticks for that long. During those ticks the subject is heard on open streams,
// unless an earlier word was "quiet" (it sends nothing), "closed" (no outbound stream) or
// "unlinked" (no streams).
func (r *fixture) playPartnerEvents(script string) {
	id := r.subject.ID
	inputs := map[string]Input{
		"in": StreamUp{Peer: id}, "out": StreamUp{Peer: id, Outbound: true}, "heard": HeardAgain{Peer: id}, "broke": StreamBroken{Peer: id},
		"answered": DialDone{id, Answered}, "refused": DialDone{id, Refused}, "timeout": DialDone{id, TimedOut},
	}
	is := map[string]bool{}
	for word := range strings.FieldsSeq(script) {
		r.now += time.Millisecond
		d, err := time.ParseDuration(word)
		switch {
		case inputs[word] != nil:
			r.step(inputs[word])
		case word == "news":
			r.receiveOwnNews("2 alive", id)
		case word == "quiet" || word == "closed" || word == "unlinked":
			is[word] = true
		case err != nil:
			r.t.Fatal(err)
		}
		for end := r.now + d; r.now < end; {
			r.now += 50 * time.Millisecond
			var links []Link
			for _, p := range r.watches.partners {
				switch {
				case p != r.subject, !is["quiet"] && !is["unlinked"]:
					links = append(links, Link{Peer: p.ID, LastHeard: r.now, Outbound: p != r.subject || !is["closed"]})
				case is["quiet"]:
					links = append(links, Link{Peer: p.ID, Outbound: !is["closed"]})
				}
			}
			r.step(Tick{Links: links})
		}
	}
}

// dialsTo returns the dials to p: s for a stream, p for a probe.
func (r *fixture) dialsTo(p *memberRow) (dials string) {
	for _, d := range r.dials {
		if d.Peer == p.ID {
			dials += map[bool]string{false: "s", true: "p"}[d.Probe]
		}
	}
	return dials
}

// Each row gives a sequence of events for a healthy partner, and the evidence that results.
func TestStreamAndDialEventsDetermineLivenessEvidence(t *testing.T) {
	for _, tt := range []struct {
		why, script string
		want        Evidence
	}{
		{"a refusal while it is heard is a firewall", "refused", NoRoute},
		{"hearing it does not end that", "refused heard in 1s", NoRoute},
		{"a probe does", "refused answered", Hears},
		{"and so does a stream", "refused out", Hears},
		{"a timeout at an address that has answered is a lost packet", "timeout", Hears},
		{"a timeout adds nothing to silence", "refused quiet 2s timeout", Silent},
		{"a refusal after a break is a crash", "broke refused", Refuses},
		{"news from before the break does not excuse it", "news broke refused", Refuses},
		{"nor does old news", "broke news quiet 2s refused", Refuses},
		{"a break alone is no accusation", "broke quiet 1500ms", NoEvidence},
		{"the silence counts from the last byte", "quiet 1s broke 700ms", Silent},
		{"a break takes no accusation back", "quiet 2s broke", Silent},
	} {
		r := newFixture(t, 7)
		r.playPartnerEvents("2s " + tt.script)
		if got := r.subject.watch.evidence; got != tt.want {
			t.Errorf("%s: evidence after %q = %v, want %v", tt.why, tt.script, got, tt.want)
		}
	}
}

// Each row gives a sequence of events for a healthy partner, and the dials expected if that partner
// comes after or before this peer on the ring.
func TestNeighbourIsDialledOnlyWhenNeeded(t *testing.T) {
	for _, tt := range []struct{ why, script, after, before string }{
		{"never while all is well", "6s in", "", ""},
		{"at once after a break", "broke", "s", "p"},
		{"not in the first second of silence", "quiet 950ms", "", ""},
		{"but after it", "quiet 1100ms", "s", "p"},
		{"when the stream that this peer must keep open is closed", "closed 50ms", "s", ""},
		{"or both streams are", "unlinked 50ms", "s", ""},
		{"not twice in a second", "closed 50ms timeout 900ms", "s", ""},
		{"but each second", "closed 50ms timeout 1100ms", "ss", ""},
		{"rarely while it is heard and its address does not answer", "refused 50ms timeout 4900ms", "s", "p"},
		{"but again and again", "refused 50ms timeout 5100ms", "ss", "pp"},
		{"until it answers", "refused answered 6s", "", ""},
		{"once when it dials this peer and its address has not answered", "refused in in", "s", "p"},
	} {
		for side, want := range map[int]string{1: tt.after, -1: tt.before} {
			r := newFixture(t, 7)
			r.subject = r.ringMemberAt(side)
			r.now += verifyAddrEvery
			r.playPartnerEvents("50ms " + tt.script)
			if got := r.dialsTo(r.subject); got != want {
				t.Errorf("%s: after %q on ring side %d: dials = %q, want %q", tt.why, tt.script, side, got, want)
			}
		}
	}
}

// Silent partners are redialled round robin, watchWidth per tick.
func TestSilentNeighboursAreRedialledRoundRobin(t *testing.T) {
	r := newFixture(t, 7)
	r.hearOnly()
	for range 2 {
		r.now += redialAfter + TickEvery
		r.tickNow()
		if len(r.out.Dials) != watchWidth {
			t.Errorf("the peer started %d dials in one tick, want %d", len(r.out.Dials), watchWidth)
		}
		for _, d := range slices.Clone(r.out.Dials) {
			r.step(DialDone{Peer: d.Peer, Result: TimedOut})
		}
	}
	for _, p := range r.watches.partners {
		if got := r.dialsTo(p); len(got) != 1 {
			t.Errorf("dials to neighbour %d = %q, want exactly one", p.ID, got)
		}
	}
}

// A peer sends accusations and retractions immediately, and requests a reply only to accusations.
// It sends no vote when it reconnects to a member that it has not accused.
func TestFailureVotesAndRetractionsAreSentImmediately(t *testing.T) {
	r := newFixture(t, 7)
	for _, tt := range []struct {
		script string
		says   Evidence
		ask    bool
	}{{"broke out", NoEvidence, false}, {"broke refused", Refuses, true}, {"out", Hears, false}} {
		r.playPartnerEvents(tt.script)
		got := r.sentVotes()
		if tt.says == NoEvidence && len(got) == 0 {
			continue
		}
		if len(got) != 1 || got[0].Evidence != tt.says || got[0].WantsReply != tt.ask {
			t.Errorf("after %q: sent %+v, want one vote of %v with WantsReply = %v", tt.script, got, tt.says, tt.ask)
		}
	}
}

func TestOwnVoteCompletesAMajority(t *testing.T) {
	r := newFixture(t, 7)
	r.votes("hnnn..")
	r.setOwnEvidence(NoRoute)
	if r.subject.State != Suspect {
		t.Errorf("member state = %v, want suspect without waiting for a tick", r.subject.State)
	}
}

// Accusations are repeated to all partners, except those against a silent suspect. Each repetition
// has a higher sequence number, so that it is not dropped as a duplicate.
func TestFailureVoteIsResentToNeighboursUnlessSuspectIsSilent(t *testing.T) {
	for _, tt := range []struct {
		rec  string
		says Evidence
		want int
	}{{"1 alive", Silent, 6}, {"1 suspect unreachable", NoRoute, 6}, {"1 suspect overdue", Silent, 1}} {
		r := newFixture(t, 7)
		r.setOwnEvidence(tt.says)
		first := r.sentVotes()[0]
		r.receiveOwnNews(tt.rec, r.subject.ID)
		r.wait(renewAccusationEvery + TickEvery)
		got := 0
		for _, s := range r.sends {
			if v, ok := s.Msg.(Vote); ok && v.Seq > first.Seq {
				got += len(s.To)
			}
		}
		if got != tt.want {
			t.Errorf("record %s, evidence %v: the failure vote was repeated to %d members, want %d", tt.rec, tt.says, got, tt.want)
		}
	}
}

// When the clock starts at 0, a new partner's zero timestamp does not count as a recent heartbeat.
func TestZeroTimestampDoesNotCountAsRecentHeartbeat(t *testing.T) {
	c := New(Config{Self: recOf(0)}, 0)
	c.Step(time.Millisecond, Table{From: recOf(1).ID, Records: tableOf(4)})
	if n := c.watches.countHeard(); n != 0 {
		t.Errorf("%d neighbours count as responding, want none", n)
	}
}

// A member that took itself out of rotation is not declared failed until dampedSuspectTimeout after
// its last heartbeat.
func TestSuspectWithRecentHeartbeatIsNotDeclaredFailed(t *testing.T) {
	r := newFixture(t, 4)
	r.receiveOwnNews("1 suspect lossy", r.subject.ID)
	r.now += dampedSuspectTimeout
	r.tickNow()
	r.votes("ss.")
	r.wait(verdictConfirmWait + TickEvery)
	if r.subject.State != Suspect {
		t.Errorf("state soon after the last heartbeat = %v, want suspect", r.subject.State)
	}
}

// An unreachable peer returns to rotation when a partner connects to it. Its own outbound streams
// do not count.
func TestUnreachablePeerRecoversOnlyAfterInboundConnection(t *testing.T) {
	for script, want := range map[string]State{"out 50ms": Suspect, "in 50ms": Alive} {
		r := newFixture(t, 4)
		r.receiveClaim("1 suspect unreachable")
		r.playPartnerEvents(script)
		if r.self.State != want {
			t.Errorf("after the stream events %q: own state = %v, want %v", script, r.self.State, want)
		}
	}
}

// Delays count as packet loss only on a working stream.
func TestHeartbeatDelaysCountAsPacketLossOnlyOnWorkingStreams(t *testing.T) {
	const late = BeatEvery + 2*echoDelayedAfter
	for _, tt := range []struct {
		why          string
		out          bool
		pending, ago time.Duration
		want         Cause
	}{
		{"delayed", true, 2 * echoDelayedAfter, late, Lossy},
		{"the heartbeats of the partners are on time", true, 2 * echoDelayedAfter, BeatEvery, NoCause},
		{"a stream that is broken", true, 2 * streamBrokenAfter, late, NoCause},
		{"a stream that the partner dialled", false, 2 * echoDelayedAfter, late, NoCause},
		{"this peer was cut off, and returns with the first byte", true, 2 * echoDelayedAfter, time.Minute, NoCause},
	} {
		r := newFixture(t, 7)
		for range 2 * delayAverageTicks {
			r.now += TickEvery
			var links []Link
			for _, p := range r.watches.partners {
				links = append(links, Link{Peer: p.ID, LastHeard: r.now - tt.ago, EchoWait: tt.pending, Outbound: tt.out})
			}
			r.step(Tick{Links: links})
		}
		r.step(HeardAgain{Peer: r.subject.ID})
		first := r.self.Cause
		r.tickNow()
		if first != tt.want || r.self.Cause != tt.want {
			t.Errorf("%s: the peer's own failure cause = %q before a tick and %q after, want %q both times", tt.why, first, r.self.Cause, tt.want)
		}
	}
}

// Partners get the full time to object, however long this peer stalls during the wait.
func TestProcessPauseDoesNotShortenWaitForOpposingVotes(t *testing.T) {
	for _, tt := range []struct {
		why  string
		do   func(r *fixture)
		wait time.Duration
		want string
	}{
		{"two accusers", func(r *fixture) { r.votes("ss....") }, silenceObjectionWait, "suspect overdue"},
		{"a refusal", func(r *fixture) { r.votes("r.....") }, crashObjectionWait, "failed crashed"},
		{"hearsay", func(r *fixture) { r.playPartnerEvents("broke"); r.receiveNews(recOf(1).ID, "1 failed unreachable") }, verdictConfirmWait, "failed unreachable"},
	} {
		r := newFixture(t, 7)
		tt.do(r)
		r.quiet[r.subject.ID] = true
		r.now += time.Minute
		r.step(Stall{Gap: time.Minute})
		r.tickNow()
		r.wait(tt.wait)
		first := r.shownAs(r.subject.ID)
		r.wait(min(localHealthMultiplier*tt.wait, stallWindow))
		if first != "alive" || r.shownAs(r.subject.ID) != tt.want {
			t.Errorf("%s: the member is shown as %q after %v and later as %q, want alive and then %q", tt.why, first, tt.wait, r.shownAs(r.subject.ID), tt.want)
		}
	}
}

// A peer that stalled does not consider itself cut off, whether or not it had heard its partners
// before.
func TestPausedPeerDoesNotReportIsolation(t *testing.T) {
	for _, heard := range []int{0, 3} {
		r := newLoneFixture(t)
		r.step(Table{From: recOf(1).ID, Records: tableOf(4)})
		for _, p := range r.watches.partners[:heard] {
			r.step(HeardAgain{Peer: p.ID})
		}
		r.now += time.Minute
		r.step(Stall{Gap: time.Minute})
		r.step(Tick{})
		if s := r.Stats(); s.CutOff || r.watches.countHeard() != heard {
			t.Errorf("with %d neighbours responding before the process pause: CutOff = %v, want false; responding neighbours = %d, want the count unchanged", heard, s.CutOff, r.watches.countHeard())
		}
	}
}

// When a peer stalls repeatedly, its timers stop during each stall and run at one eighth of normal
// speed in between. The peer soon stops vouching for a silent member, and eventually accuses it.
func TestRepeatedProcessPausesDelayFailureVotes(t *testing.T) {
	r := newFixture(t, 4)
	r.quiet[r.subject.ID] = true
	ticks := 0
	for ; r.subject.watch.evidence != Silent && ticks < 100; ticks++ {
		r.now += TickEvery + 100*time.Millisecond
		r.step(Beats{}) // an input arrives before the overdue tick
		r.now += 900 * time.Millisecond
		r.step(Stall{Gap: time.Second})
		r.tickNow()
		if ticks == 4 && r.watches.ownVote(r.subject) != NoEvidence {
			t.Errorf("own vote after six seconds = %v, want NoEvidence", r.watches.ownVote(r.subject))
		}
	}
	if want := int(localHealthMultiplier*silentAfter/TickEvery) + 1; ticks != want {
		t.Errorf("the peer voted against the silent member after %d ticks, want %d ticks", ticks, want)
	}
}

// A peer that stalls repeatedly keeps the evidence in a member's favour (heartbeats and votes)
// while it waits, but lets accusations expire.
func TestRepeatedProcessPausesExpireFailureVotesButNotAliveVotes(t *testing.T) {
	r := newFixture(t, 7)
	r.votes("hhs...")
	r.quiet[r.subject.ID] = true
	r.step(Stall{Gap: time.Second})
	r.step(HeardAgain{Peer: r.subject.ID})
	for range 30 {
		r.now += TickEvery + time.Second
		r.step(Stall{Gap: time.Second})
		r.step(Tick{Links: []Link{{Peer: r.subject.ID, LastHeard: r.now - time.Second}}})
	}
	if got := r.voting.countVotes(r.subject); got.hearing != 2 || got.accusing != 0 {
		t.Errorf("countVotes() = %+v, want 2 alive votes (hearing) and 0 failure votes (accusing)", got)
	}
}

// A dial's timer keeps running while this peer stalls, so a timeout just after a stall is ignored.
func TestDialTimeoutAfterProcessPauseIsIgnored(t *testing.T) {
	for wait, want := range map[time.Duration]Evidence{0: Hears, stallWindow: NoRoute} {
		r := newFixture(t, 4)
		r.wait(2 * redialAfter)
		r.step(Stall{Gap: time.Second})
		r.wait(wait)
		r.subject.watch.addrVerified = false
		r.step(DialDone{Peer: r.subject.ID, Result: TimedOut})
		if r.subject.watch.evidence != want {
			t.Errorf("dial timeout %v after a process pause: evidence = %v, want %v", wait, r.subject.watch.evidence, want)
		}
	}
}

// A late echo just after a stall does not count as packet loss.
func TestLateHeartbeatEchoAfterProcessPauseIsNotPacketLoss(t *testing.T) {
	r := newFixture(t, 4)
	r.step(Stall{Gap: time.Second})
	r.step(Tick{Links: []Link{{Peer: r.subject.ID, Outbound: true, EchoWait: time.Second}}})
	if r.subject.watch.sendDelayShare != 0 {
		t.Errorf("share of heartbeats counted as delayed = %d/1024, want 0", r.subject.watch.sendDelayShare)
	}
}

// A stall extends the silence timeout by exactly the length of the stall.
func TestSilenceTimeoutIsExtendedByLengthOfProcessPause(t *testing.T) {
	for script, want := range map[string]Evidence{"quiet 2s": Hears, "quiet 2200ms": Silent} {
		r := newFixture(t, 4)
		r.step(Stall{Gap: 500 * time.Millisecond})
		r.playPartnerEvents(script)
		if r.subject.watch.evidence != want {
			t.Errorf("evidence after a process pause and %q = %v, want %v", script, r.subject.watch.evidence, want)
		}
	}
}
