package core

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// answerRollCalls delivers a response to each roll call sent so far, unless its recipient is marked
// quiet.
func (r *fixture) answerRollCalls() {
	sends := r.sends
	r.sends = nil
	for _, s := range sends {
		if v, ok := s.Msg.(Vote); ok && v.Incarnation == 0 && !r.quiet[v.About] {
			r.step(Gossip{From: v.About, Records: []Record{r.table.export(r.table.rows[v.About])}})
		}
	}
}

// Whichever ring neighbours a partition cuts off, a peer keeps its own half in rotation using only
// the responses to its roll calls.
func TestOwnSideOfPartitionStaysInRotation(t *testing.T) {
	slow.WithoutRace(t)
	for cut := range 1 << 9 {
		r := newFixture(t, 60)
		// Each side has four bits: one for each of its three partners, one for the next nine members.
		for i := range 12 {
			bit := min(i, watchWidth)
			r.quiet[r.ringMemberAt(1+i).ID] = cut>>bit&1 == 1
			r.quiet[r.ringMemberAt(-1-i).ID] = cut>>(4+bit)&1 == 1
		}
		for range 6 * time.Second / TickEvery {
			r.now += TickEvery
			if cut>>8 == 1 { // this peer is starved of CPU
				r.step(Stall{Gap: time.Millisecond})
			}
			r.tickNow()
			r.answerRollCalls()
			if slices.ContainsFunc(r.table.ring, func(o *memberRow) bool { return !r.quiet[o.ID] && o.shownState != Alive }) {
				t.Errorf("with the neighbours in mask %09b unreachable, a reachable member is not shown as alive", cut)
				break
			}
		}
	}
}

// A roll call may reach too few members on this side of a partition. A peer that still hears a
// partner tolerates two failed roll calls, and doubts its view only after the third.
func TestPeerDistrustsViewAfterThirdUnansweredRollCall(t *testing.T) {
	for unanswered, wantDoubt := range []bool{false, false, false, true} {
		r := newFixture(t, 60)
		for i := range 30 { // one side of the ring is beyond the partition
			r.quiet[r.ringMemberAt(1+i).ID] = true
		}
		calls := 0
		doubted := false
		for range 6 * time.Second / TickEvery {
			r.now += TickEvery
			r.tickNow()
			if r.confidence.lastRollCall == r.now {
				calls++
			}
			if calls <= unanswered {
				r.sends = nil
			}
			r.answerRollCalls()
			doubted = doubted || r.confidence.doubtSince > 0
		}
		if doubted != wantDoubt {
			t.Errorf("with the first %d of %d roll calls unanswered: peer distrusted its view = %v, want %v", unanswered, calls, doubted, wantDoubt)
		}
	}
}

// When a partition heals, stale accusations from the other side arrive by UDP before the streams
// reopen. The peer responds to the accusers, but does not declare itself mute, however many there
// are.
func TestPeerStaysAliveDespiteStaleVotesFromHealedPartition(t *testing.T) {
	for _, tt := range []struct {
		accusersAre string
		members     int
		accusers    int
		partners    int
	}{
		{accusersAre: "suspect overdue", members: 7, accusers: 4, partners: 6},
		{accusersAre: "failed unreachable", members: 5, accusers: 2, partners: 2},
	} {
		t.Run(tt.accusersAre, func(t *testing.T) {
			r := newFixture(t, tt.members)
			for i := 1; i <= tt.accusers; i++ {
				r.receiveOwnNews("1 "+tt.accusersAre, recOf(i).ID)
			}
			r.wait(TickEvery)
			if n := len(r.watches.partners); n != tt.partners {
				t.Fatalf("setup: the peer watches %d neighbours, want %d", n, tt.partners)
			}
			r.now += refutePromptEvery // no ticks, which would also prompt the suspects
			r.sends = nil
			for i := 1; i <= tt.accusers; i++ {
				id := recOf(i).ID
				r.step(VoteReceived{Vote{About: r.self.ID, From: id, Incarnation: r.self.Incarnation, Seq: 1, Evidence: Silent, WantsReply: true}})
				if newsTo(r.sends, id, id) == nil {
					t.Errorf("member %d was not sent its own record, want a reply saying that it is %s", i, tt.accusersAre)
				}
			}
			r.wait(2 * muteAfter)
			if r.self.State != Alive {
				t.Errorf("own record after the stale failure votes = %s, want alive", formatRec(&r.self.Record))
			}
		})
	}
}
