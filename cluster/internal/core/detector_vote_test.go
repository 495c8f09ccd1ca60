package core

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// receiveVote delivers v as the newest vote on the subject. The incarnation defaults to the current
// one.
func (r *fixture) receiveVote(v Vote) *Output {
	r.seq++
	v.About = r.subject.ID
	v.Seq = r.seq
	if v.Incarnation == 0 {
		v.Incarnation = r.subject.Incarnation
	}
	return r.step(VoteReceived{v})
}

// sentVotes returns the votes that this peer has sent since the last call.
func (r *fixture) sentVotes() (votes []Vote) {
	for _, s := range r.sends {
		if v, ok := s.Msg.(Vote); ok {
			votes = append(votes, v)
		}
	}
	r.sends = nil
	return votes
}

// A vote may come from a member that, on this peer's ring, is not a partner of the subject. If the
// voter is in rotation, its vote still counts and increases the number of voters.
func TestVoteFromLiveNonNeighbourCounts(t *testing.T) {
	for _, tt := range []struct {
		voter       string
		incarnation uint64
		want        string // the numbers of voters and accusers
	}{
		{"1 alive", 1, "7 1"},
		{"1 alive", 2, "6 0"},
		{"1 suspect deaf", 1, "6 0"},
		{"1 left", 1, "6 0"},
	} {
		r := newFixture(t, 40)
		r.subject = r.ringMemberAt(1)
		far := r.ringMemberAt(20).ID
		r.receiveOwnNews(tt.voter, far)
		r.receiveVote(Vote{From: far, Incarnation: tt.incarnation, Evidence: Silent})
		n := r.voting.countVotes(r.subject)
		if got := fmt.Sprint(n.voters, n.accusing); got != tt.want {
			t.Errorf("voter with the record %s, vote for incarnation %d: counts of voters and failure votes = %s, want %s", tt.voter, tt.incarnation, got, tt.want)
		}
	}
}

// A peer responds to vote requests from any known member, but not from an unknown ID or from
// itself.
func TestOnlyKnownMembersGetVoteReplies(t *testing.T) {
	for who, want := range map[string]int{"partner": 1, "far": 1, "stranger": 0, "self": 0} {
		r := newFixture(t, 40)
		r.subject = r.ringMemberAt(1)
		asker := map[string]ID{"partner": r.ringMemberAt(2).ID, "far": r.ringMemberAt(20).ID, "stranger": 77, "self": r.self.ID}[who]
		got := 0
		for _, s := range r.receiveVote(Vote{From: asker, Evidence: Silent, WantsReply: true}).Sends {
			if len(s.To) == 0 || who == "self" {
				t.Errorf("request from %s: sent %+v to %v, want no empty recipient list and no reply to self", who, s.Msg, s.To)
			}
			if slices.Contains(s.To, asker) {
				got++
			}
		}
		if got != want {
			t.Errorf("request from %s: %d replies, want %d", who, got, want)
		}
	}
}

// Each vote has a higher number than the one before, or its receiver would ignore it.
func TestVoteSequenceNumbersIncrease(t *testing.T) {
	r := newFixture(t, 7)
	r.setOwnEvidence(Silent)
	r.receiveVote(Vote{From: recOf(1).ID, WantsReply: true})
	r.setOwnEvidence(Hears)
	votes := r.sentVotes()
	if len(votes) != 3 || votes[0].Seq >= votes[1].Seq || votes[1].Seq >= votes[2].Seq {
		t.Errorf("sent votes = %+v, want a failure vote, a reply and a retraction, with increasing sequence numbers", votes)
	}
}

// A peer dials a member to verify a reported refusal, unless the report is outdated, the peer
// already accuses the member, or a dial is recent or in flight.
func TestReportOfRefusedConnectionIsVerifiedOnlyWhenNeeded(t *testing.T) {
	for _, tt := range []struct {
		why    string
		before func(r *fixture)
		want   bool
	}{
		{"it has not dialled for a while", func(*fixture) {}, true},
		{"a dial is under way", func(r *fixture) { r.subject.watch.dialing = true }, false},
		{"it has just dialled", func(r *fixture) { r.subject.watch.lastDialAt = r.now - redialAfter/8 }, false},
		{"it accuses the member itself", func(r *fixture) { r.setOwnEvidence(NoRoute) }, false},
		{"the member has raised its epoch", func(r *fixture) { r.receiveNews(r.subject.ID, "2 alive") }, false},
	} {
		r := newFixture(t, 7)
		r.wait(time.Second)
		tt.before(r)
		out := r.receiveVote(Vote{From: recOf(1).ID, Incarnation: 1, Evidence: Refuses})
		if got := len(out.Dials) > 0; got != tt.want {
			t.Errorf("%s: member dialled = %v, want %v", tt.why, got, tt.want)
		}
	}
}

// Once the last vote has expired, the ticks may slow down again.
func TestCoreStopsRequestingTicksOnceVotesExpire(t *testing.T) {
	r := newFixture(t, 7)
	r.vote(1, Silent)
	r.wait(voteTTL - TickEvery)
	if !r.NeedsTick() {
		t.Error("NeedsTick() = false while a vote is valid, want true")
	}
	r.wait(2 * TickEvery)
	if r.NeedsTick() {
		t.Error("NeedsTick() = true after the vote expired, want false")
	}
}
