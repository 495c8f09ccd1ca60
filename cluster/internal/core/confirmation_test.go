package core

import (
	"slices"
	"testing"
	"time"
)

// receiveNews delivers the record s about the subject as gossip. See parseRec for the format.
func (r *fixture) receiveNews(from ID, s string, change ...func(*Record)) *Output {
	rec := r.table.export(r.subject)
	in := parseRec(r.t, s)
	rec.Incarnation = in.Incarnation
	rec.State = in.State
	rec.Cause = in.Cause
	for _, f := range change {
		f(&rec)
	}
	return r.step(Gossip{From: from, Records: []Record{rec}})
}

// A verdict that may come from the other side of a partition does not take effect immediately.
func TestFailureGossipNeedsConfirmationIfPartitionIsPossible(t *testing.T) {
	other := recOf(1).ID
	nothing := func(*fixture) {}
	for _, tt := range []struct {
		why    string
		before func(r *fixture)
		from   ID
		news   string
		counts bool
	}{
		{"a suspicion that somebody vouches for", nothing, other, "1 suspect overdue", true},
		{"one that nobody vouches for", nothing, 0, "1 suspect overdue", false},
		{"this peer misses the member too", func(r *fixture) { r.setOwnEvidence(Silent) }, 0, "1 suspect overdue", true},
		{"it misses some others", func(r *fixture) { r.confidence.silentPartners = watchWidth }, 0, "1 suspect overdue", false},
		{"it misses many others", func(r *fixture) { r.confidence.silentPartners = watchWidth + 1 }, 0, "1 suspect overdue", true},
		{"an address that nobody can dial", nothing, 0, "1 suspect unreachable", true},
		{"a crash", nothing, other, "1 failed crashed", true},
		{"a silent failure of one in rotation", nothing, other, "1 failed unreachable", false},
		{"of a suspect", func(r *fixture) { r.receiveNews(other, "1 suspect overdue") }, other, "1 failed unreachable", true},
		{"by its own word", nothing, recOf(6).ID, "1 failed unreachable", true},
	} {
		r := newFixture(t, 7)
		tt.before(r)
		r.receiveNews(tt.from, tt.news)
		if got := formatRec(&r.subject.Record); (got == tt.news) != tt.counts {
			t.Errorf("%s: record = %q after the gossip %q, want gossip applied = %v", tt.why, got, tt.news, tt.counts)
		}
	}
}

// A sender on the other side of a rejecting firewall mistakes its refusals for a crash.
func TestCrashGossipFromRejoiningSenderNeedsConfirmation(t *testing.T) {
	for _, tt := range []struct {
		sender string
		since  time.Duration
		own    Evidence
		want   State
	}{
		{"1 alive", 0, Hears, Failed},
		{"1 suspect overdue", 0, Hears, Alive},
		{"1 suspect overdue", 0, NoEvidence, Failed},
		{"2 alive", 9 * time.Second, Hears, Alive},
		{"2 alive", 10 * time.Second, Hears, Failed},
	} {
		r := newFixture(t, 7)
		sender, news := recOf(1), parseRec(t, tt.sender)
		sender.Incarnation, sender.State, sender.Cause = news.Incarnation, news.State, news.Cause
		r.step(Gossip{From: sender.ID, Records: []Record{sender}})
		r.wait(tt.since)
		r.setOwnEvidence(tt.own)
		r.receiveNews(sender.ID, "1 failed crashed")
		if r.subject.State != tt.want {
			t.Errorf("sender %q for %v, own evidence %v: state = %v, want %v", tt.sender, tt.since, tt.own, r.subject.State, tt.want)
		}
	}
}

// Every accused member is told, so that it can refute the verdict.
func TestOnlyThreeVerdictsOfATableArePutToAVote(t *testing.T) {
	overdue := func(i int) Record {
		rec := recOf(i)
		rec.State, rec.Cause = Suspect, Overdue
		return rec
	}
	for _, sender := range []Record{recOf(1), overdue(1)} {
		r := newFixture(t, 7)
		r.step(Gossip{From: sender.ID, Records: []Record{sender}})
		r.sends = nil
		verdicts := []Record{overdue(2), overdue(3), overdue(4), overdue(5), overdue(6)}
		r.step(Table{From: sender.ID, Records: verdicts})
		for i, verdict := range verdicts {
			if newsTo(r.sends, verdict.ID, verdict.ID) == nil {
				t.Errorf("%v sender: verdict %d was not sent to the accused member", sender.State, i)
			}
			voted := slices.ContainsFunc(r.sends, func(s Send) bool {
				v, ok := s.Msg.(Vote)
				return ok && v.WantsReply && v.About == verdict.ID
			})
			if want := i < 3; voted != want {
				t.Errorf("%v sender: verdict %d put to a vote = %v, want %v", sender.State, i, voted, want)
			}
		}
		// The subject is the last of the accused, and nobody speaks for it.
		r.setOwnEvidence(NoEvidence)
		r.wait(verdictConfirmWait)
		if applied, want := r.subject.State == Suspect, sender.State == Alive; applied != want {
			t.Errorf("%v sender: last verdict applied = %v, want %v", sender.State, applied, want)
		}
	}
}

// A peer that doubts its view does not vouch for the suspicions that it announces.
func TestPeerThatDistrustsItsViewGossipsSuspicionsWithoutSender(t *testing.T) {
	for _, tt := range []struct {
		rec     string
		doubt   time.Duration
		few     int
		vouches bool
	}{
		{"1 suspect overdue", 0, 0, true},
		{"1 suspect overdue", 1, 0, false},
		{"1 suspect overdue", 0, 1, false},
		{"1 failed crashed", 1, 1, true},
	} {
		r := newFixture(t, 7)
		r.apply(parseRec(t, tt.rec))
		r.confidence.doubtSince = tt.doubt
		r.confidence.mostPartnersSilentTicks = tt.few
		r.out.reset()
		r.broadcaster.sendRows([]ID{recOf(1).ID}, r.subject)
		if got := r.out.Sends[0].Msg.(Gossip).From == r.self.ID; got != tt.vouches {
			t.Errorf("case %+v: gossip names this peer as its sender = %v, want %v", tt, got, tt.vouches)
		}
	}
}

// A peer asks the accused member and that member's partners to confirm a pending verdict. If
// several verdicts arrive, the most severe takes effect verdictConfirmWait after the first arrived.
func TestMostSeverePendingFailureReportTakesEffect(t *testing.T) {
	r := newFixture(t, 7)
	r.setOwnEvidence(NoEvidence)
	table := func(s string) {
		rec := r.table.export(r.subject)
		in := parseRec(t, s)
		rec.State = in.State
		rec.Cause = in.Cause
		r.step(Table{From: recOf(1).ID, Records: []Record{rec}})
	}
	table("1 suspect overdue")
	if newsTo(r.sends, r.subject.ID, r.subject.ID) == nil || !r.askedForVotes() {
		t.Error("the suspected member or its neighbours were not asked to confirm the failure report")
	}
	r.wait(verdictConfirmWait / 2)
	table("1 failed crashed")
	table("1 suspect overdue")
	r.wait(verdictConfirmWait/2 - 50*time.Millisecond)
	if r.subject.State != Alive {
		t.Errorf("member state while the failure report awaits confirmation = %v, want alive", r.subject.State)
	}
	r.wait(50 * time.Millisecond)
	if got := formatRec(&r.subject.Record); got != "1 failed crashed" {
		t.Errorf("member record = %q, want the most severe report, \"1 failed crashed\" (incarnation, state, cause)", got)
	}
}

// Each row gives a verdict received in a table, an event while that verdict is pending, and the
// expected record after verdictConfirmWait.
func TestNewEvidenceCanOverridePendingFailureReport(t *testing.T) {
	votes := func(line string) func(*fixture) { return func(r *fixture) { r.votes(line) } }
	for _, tt := range []struct {
		why, table string
		then       func(r *fixture)
		want       string
	}{
		{"as many hear the member as miss it", "1 failed crashed", votes(".hs..."), "1 alive"},
		{"more miss it", "1 failed crashed", votes(".hss.."), "1 failed crashed"},
		{"it answers", "1 failed crashed", func(r *fixture) { r.receiveNews(r.subject.ID, "1 suspect mute") }, "1 suspect mute"},
		{"its partners decide something worse", "1 suspect overdue", votes(".nnnn."), "1 suspect unreachable"},
		{"a verdict that was refuted does not come back", "1 failed crashed", func(r *fixture) {
			r.vote(1, Hears)
			r.wait(verdictConfirmWait)
			r.vote(1, Silent)
		}, "1 alive"},
	} {
		r := newFixture(t, 7)
		r.setOwnEvidence(NoEvidence)
		rec := r.table.export(r.subject)
		in := parseRec(t, tt.table)
		rec.State = in.State
		rec.Cause = in.Cause
		r.step(Table{From: recOf(1).ID, Records: []Record{rec}})
		tt.then(r)
		r.wait(verdictConfirmWait)
		if got := formatRec(&r.subject.Record); got != tt.want {
			t.Errorf("%s: record = %q, want %q", tt.why, got, tt.want)
		}
	}
}

// When a partition heals, the other side's table accuses a member on this side. Most voters were on
// the other side too, and may confirm the accusation first. The member still gets time to refute
// it.
func TestMemberGetsTimeToRefuteAfterPartition(t *testing.T) {
	r := newFixture(t, 5)
	r.setOwnEvidence(Hears)
	accusation := r.table.export(r.subject)
	accusation.State = Suspect
	accusation.Cause = Overdue
	r.step(Table{From: recOf(1).ID, Records: []Record{accusation}})
	for farSide := 1; farSide <= 3; farSide++ {
		r.vote(farSide, Silent)
	}
	r.wait(verdictConfirmWait / 2)
	if got := formatRec(&r.subject.Record); got != "1 alive" {
		t.Errorf("record = %q while the member still has time to refute, want \"1 alive\" (incarnation and state)", got)
	}
}

// A member that has just gossiped its own record stays alive, even if it refuses connections.
func TestGossipingMemberSurvivesRefusedConnection(t *testing.T) {
	for why, rec := range map[string]Record{"it joins": recOf(2), "it raises its epoch": recOf(1)} {
		r := newFixture(t, 2)
		r.setOwnEvidence(NoEvidence)
		r.wait(2 * silentAfter)
		rec.Incarnation = 2
		r.quiet[rec.ID] = true
		r.step(Gossip{From: rec.ID, Records: []Record{rec}})
		r.step(DialDone{Peer: rec.ID, Result: Refused})
		r.wait(2 * crashObjectionWait)
		if r.table.rows[rec.ID].State != Alive {
			t.Errorf("%s: member state = %v, want alive", why, r.table.rows[rec.ID].State)
		}
	}
}

// askedForVotes reports whether this peer has asked for votes on the subject since the
// last call.
func (r *fixture) askedForVotes() bool {
	defer func() { r.sends = nil }()
	return slices.ContainsFunc(r.sends, func(s Send) bool {
		v, ok := s.Msg.(Vote)
		return ok && v.WantsReply && v.About == r.subject.ID
	})
}

// A member's address, versions and damping level change only with a higher incarnation.
func TestMemberFieldsChangeOnlyWithNewIncarnation(t *testing.T) {
	moved := recOf(77).Addr
	for news, taken := range map[string]bool{"1 suspect overdue": false, "2 alive": true} {
		for what, change := range map[string]func(*Record){
			"address": func(rec *Record) { rec.Addr = moved },
			"version": func(rec *Record) { rec.Version = "v9" },
			"level":   func(rec *Record) { rec.DampingLevel = 3 },
			"wire":    func(rec *Record) { rec.WireMax = 7 },
		} {
			r := newFixture(t, 7)
			r.dials = nil
			out := r.receiveNews(recOf(1).ID, news, change)
			a := r.subject
			if got := a.Addr == moved || a.Version == "v9" || a.DampingLevel == 3 || a.WireMax == 7; got != taken {
				t.Errorf("gossip %s with a different %s: applied = %v, want %v", news, what, got, taken)
			}
			updated := slices.ContainsFunc(out.Changes, func(c Change) bool { return c.Kind == Updated })
			if updated != (taken && (what == "address" || what == "version")) {
				t.Errorf("gossip %s with a different %s: Updated reported = %v, want %v", news, what, updated, !updated)
			}
			dialled := slices.ContainsFunc(r.dials, func(d Dial) bool { return d.Peer == a.ID })
			wantDial := taken && what == "address"
			stillVerified := dialled && a.watch.addrVerified
			if dialled != wantDial || stillVerified {
				t.Errorf("gossip %s with a different %s: dialled = %v, addrVerified = %v, want dialled = %v, and unverified if dialled", news, what, dialled, a.watch.addrVerified, wantDial)
			}
		}
	}
}

// A higher incarnation clears evidence of silence or a crash, but not of an unreachable address.
func TestNewIncarnationClearsSilenceAndCrashEvidence(t *testing.T) {
	for said, want := range map[Evidence]Evidence{Silent: NoEvidence, Refuses: NoEvidence, NoRoute: NoRoute, Hears: Hears} {
		r := newFixture(t, 7)
		r.setOwnEvidence(said)
		r.vote(1, Silent)
		r.receiveNews(r.subject.ID, "2 alive")
		r.tickNow()
		if a := r.subject; r.watches.ownVote(a) != want || len(a.votes) > 0 || a.accusedSince != 0 || a.dialRefusedSince != 0 {
			t.Errorf("after evidence %v and a new incarnation: own vote = %v, want %v; stored votes = %d and accusedSince = %v, want these and dialRefusedSince to be 0", said, r.watches.ownVote(a), want, len(a.votes), a.accusedSince)
		}
	}
}

// When an unreachable member raises its incarnation, its partners accuse it again immediately. If a
// silent member has not been accused yet, a new incarnation does not reset its silence timer.
func TestNewIncarnationDoesNotStopVotesAgainstFaultyMember(t *testing.T) {
	for before, want := range map[Evidence]Evidence{NoRoute: NoRoute, Hears: Silent} {
		r := newFixture(t, 7)
		r.setOwnEvidence(before)
		r.quiet[r.subject.ID] = before == Hears
		r.wait(silentAfter - TickEvery)
		r.sends = nil
		r.receiveNews(recOf(1).ID, "2 alive")
		r.wait(TickEvery + 50*time.Millisecond)
		if got := r.sentVotes(); len(got) != 1 || got[0].Evidence != want || got[0].Incarnation != 2 {
			t.Errorf("evidence %v, then a new incarnation: sent %+v, want one vote of %v for incarnation 2", before, got, want)
		}
	}
}

// Votes for a future incarnation are kept, and take effect when its record arrives.
func TestVotesForFutureIncarnationAreKept(t *testing.T) {
	for _, before := range []string{"1 alive", "1 failed crashed"} {
		r := newFixture(t, 7)
		r.setOwnEvidence(NoEvidence)
		r.apply(parseRec(t, before))
		for i := 1; i <= 4; i++ {
			r.receiveVote(Vote{From: recOf(i).ID, Incarnation: 2, Evidence: Silent})
		}
		r.receiveNews(r.subject.ID, "2 alive")
		if got := formatRec(&r.subject.Record); got != "2 suspect overdue" {
			t.Errorf("after %s: record = %q, want \"2 suspect overdue\" (incarnation and state)", before, got)
		}
	}
}

// While two partners accuse a member and one hears it, the peer requests votes on every tick.
func TestVoteRequestIsRepeatedWhileNeighboursDisagree(t *testing.T) {
	for votes, want := range map[string]bool{"ssh...": true, "sh....": false, "ssss..": false} {
		r := newFixture(t, 7)
		r.votes(votes)
		r.askedForVotes()
		r.wait(50 * time.Millisecond)
		if got := r.askedForVotes(); got != want {
			t.Errorf("with the votes %s (s = silent, h = heard): vote request repeated = %v, want %v", votes, got, want)
		}
	}
}

// A peer that is out of rotation waits longer before it acts on two accusations.
func TestUnhealthyPeerWaitsExtraTimeBeforeSuspectingOthers(t *testing.T) {
	r := newFixture(t, 7)
	r.leaveRotation()
	r.votes("ss....")
	r.wait(degradedObjectionWait - 50*time.Millisecond)
	if r.subject.State != Alive {
		t.Errorf("member state before the extended wait for opposing votes = %v, want alive", r.subject.State)
	}
	r.wait(50 * time.Millisecond)
	if r.subject.State != Suspect {
		t.Errorf("member state after the extended wait for opposing votes = %v, want suspect", r.subject.State)
	}
}

// A suspect is declared failed after suspectTimeout, even without a verdict from SWIM.
func TestSuspectIsDeclaredFailedAfterTimeoutWithoutSWIMReport(t *testing.T) {
	r := newFixture(t, 7)
	r.votes("ssss..")
	began := r.now
	for r.subject.State == Suspect && r.now < began+2*suspectTimeout {
		r.vote(1, Silent)
		r.wait(TickEvery)
	}
	if took := r.now - began; r.subject.State != Failed || took < suspectTimeout+verdictConfirmWait || took > suspectTimeout+verdictConfirmWait+2*TickEvery {
		t.Errorf("state = %v after %v, want failed after %v", r.subject.State, took, suspectTimeout+verdictConfirmWait)
	}
}
