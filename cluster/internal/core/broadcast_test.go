package core

import (
	"slices"
	"testing"
	"time"
)

// receiveOwnNews has each member in ids gossip the record s about itself. See parseRec for the
// format.
func (r *fixture) receiveOwnNews(s string, ids ...ID) {
	for _, id := range ids {
		rec := r.table.export(r.table.rows[id])
		in := parseRec(r.t, s)
		rec.Incarnation = in.Incarnation
		rec.State = in.State
		rec.Cause = in.Cause
		r.step(Gossip{From: id, Records: []Record{rec}})
	}
}

// ringMemberAt returns the member at the given offset from this peer on the ring. The offset may be
// negative.
func (r *fixture) ringMemberAt(places int) *memberRow {
	return r.table.ring[(slices.Index(r.table.ring, r.self)+places+len(r.table.ring))%len(r.table.ring)]
}

// newsRecipients returns the members that were sent gossip about id since the last call.
func (r *fixture) newsRecipients(id ID) (to []ID) {
	for _, s := range r.sends {
		if m, ok := s.Msg.(Gossip); ok && m.Records[0].ID == id {
			to = append(to, s.To...)
		}
	}
	r.sends = nil
	return to
}

// newIdleFixture returns a fixture that has finished sending its startup messages.
func newIdleFixture(t *testing.T, members int) *fixture {
	r := newFixture(t, members)
	r.wait(2 * replayWindow)
	r.sends = nil
	return r
}

// In a small cluster, a verdict is sent to every member. In a large one, it is sent to the subject,
// both neighbours and a few random members.
func TestFailureGossipFanoutDependsOnClusterSize(t *testing.T) {
	for members, want := range map[int]int{maxDirectClusterSize - 1: maxDirectClusterSize - 2, 3 * maxDirectClusterSize: 1 + 2 + rebroadcastFanout} {
		r := newIdleFixture(t, members)
		r.subject = r.ringMemberAt(2)
		r.quiet[r.subject.ID] = true
		r.refuse(r.subject)
		r.wait(crashObjectionWait)
		to := slices.Compact(slices.Sorted(slices.Values(r.newsRecipients(r.subject.ID))))
		if len(to) != want || !slices.Contains(to, r.subject.ID) {
			t.Errorf("cluster of %d: the failure report was sent to %d members, want %d including the suspected member", members, len(to), want)
		}
	}
}

// Each kind of change is relayed once, to both neighbours and to random members.
func TestChangesAreRelayed(t *testing.T) {
	far := func(r *fixture) Record { return r.table.export(r.ringMemberAt(40)) }
	for why, change := range map[string]func(r *fixture) (ID, Input){
		"a verdict": func(r *fixture) (ID, Input) {
			rec := far(r)
			rec.State = Failed
			rec.Cause = Crashed
			return rec.ID, Gossip{From: recOf(1).ID, Records: []Record{rec}}
		},
		"a return in a table": func(r *fixture) (ID, Input) {
			rec := far(r)
			rec.Incarnation++
			return rec.ID, Table{From: recOf(1).ID, Records: []Record{rec}}
		},
		"a new member": func(*fixture) (ID, Input) {
			return recOf(999).ID, Table{From: recOf(999).ID, Records: []Record{recOf(999)}}
		},
		"new tags": func(r *fixture) (ID, Input) { return far(r).ID, Metadata{Peer: far(r).ID, Version: 2} },
	} {
		r := newIdleFixture(t, 100)
		id, in := change(r)
		r.step(in)
		to := r.newsRecipients(id)
		if len(to) != 2+rebroadcastFanout || !slices.Contains(to, r.ringMemberAt(1).ID) || !slices.Contains(to, r.ringMemberAt(-1).ID) {
			t.Errorf("%s: relayed to %v, want both neighbours and %d other members", why, to, rebroadcastFanout)
		}
		r.step(in)
		r.wait(time.Second)
		if len(r.newsRecipients(id)) > 0 {
			t.Errorf("%s: the same change was relayed twice, want once", why)
		}
	}
}

// A burst of changes is relayed in a few batches, and no change is dropped.
func TestBurstOfChangesIsRelayedInFewBatches(t *testing.T) {
	r := newIdleFixture(t, 300)
	for i := range 100 {
		r.receiveOwnNews("2 alive", r.ringMemberAt(50+i).ID)
		r.now += 10 * time.Millisecond
	}
	r.wait(rebroadcastEvery)
	batches := 0
	recs := 0
	for _, s := range r.sends {
		if n, ok := s.Msg.(Gossip); ok {
			batches = batches + 1
			recs = recs + len(n.Records)
		}
	}
	if batches > rebroadcastBurst+3*2 || recs != 100 {
		t.Errorf("relayed %d records in %d batches, want 100 in at most %d", recs, batches, rebroadcastBurst+3*2)
	}
}

// A new neighbour gets the recent changes.
func TestNewNeighbourReceivesRecentChanges(t *testing.T) {
	for after, want := range map[time.Duration]bool{time.Second: true, replayWindow: false} {
		r := newIdleFixture(t, 100)
		id := r.ringMemberAt(40).ID
		next := r.ringMemberAt(2).ID
		r.receiveOwnNews("1 failed crashed", id)
		r.wait(after)
		r.sends = nil
		r.quiet[r.ringMemberAt(1).ID] = true
		r.wait(silentAfter + TickEvery)
		if (newsTo(r.sends, next, id) != nil) != want {
			t.Errorf("%v after the change: change sent to the new neighbour = %v, want %v", after, !want, want)
		}
	}
}
