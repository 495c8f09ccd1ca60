package core

import (
	"slices"
	"testing"
	"time"
)

// In a small cluster whoever decides tells each of the others once.
func TestVerdictIsToldToAll(t *testing.T) {
	for state, cause := range map[State]Cause{Suspect: Overdue, Failed: Crashed} {
		r := newRig(t, directSends)
		r.out.reset()
		r.voting.verdict(r.about, state, cause)
		if len(r.out.Sends) != 1 || !r.out.Sends[0].Gossip {
			t.Fatalf("%v: sends %+v, want one message, also for gossip", state, r.out.Sends)
		}
		told := map[ID]int{}
		for _, id := range r.out.Sends[0].To {
			told[id]++
		}
		if told[r.self.ID] > 0 || told[r.about.ID] != 1 || len(told) != directSends-1 || len(r.out.Sends[0].To) != len(told) {
			t.Errorf("%v: told %v, want each of the %d others once", state, r.out.Sends[0].To, directSends-1)
		}
	}
}

// Everybody hands news on by gossip. In a large cluster the neighbours of a member that went
// also tell their shares of the others, and take over those of neighbours that fail.
func TestNewsIsPassedOn(t *testing.T) {
	const none, some, many = "none", "some", "many" // of the others
	amount := func(n int) string {
		switch {
		case n == 0:
			return none
		case n < directSends/3:
			return some
		}
		return many
	}
	for _, tt := range []struct {
		why       string
		members   int
		neighbour bool // of the one in the news
		state     State
		fails     bool // another neighbour of it, before the tick
		told      string
		gossip    bool
		later     string
	}{
		{"a neighbour went", 3 * directSends, true, Failed, false, many, true, none},
		{"and another one, who would have told some", 3 * directSends, true, Failed, true, many, true, some},
		{"a neighbour left", 3 * directSends, true, Left, false, many, true, none},
		{"somebody else went", 3 * directSends, false, Failed, false, none, true, none},
		{"a neighbour is back", 3 * directSends, true, Alive, false, none, true, none},
		{"in a small cluster", directSends, true, Failed, false, none, true, none},
		{"a suspect in a small cluster", directSends, true, Suspect, false, none, true, none},
	} {
		r := newRig(t, tt.members)
		about := r.table.ring[slices.IndexFunc(r.table.ring, func(o *row) bool {
			return o != r.self && slices.Contains(r.watches.around(nil, o), r.self) == tt.neighbour
		})]
		rec := r.table.export(about)
		rec.Epoch, rec.State = rec.Epoch+1, tt.state
		tells := func(do func()) (n int, gossip bool) {
			r.sends = nil
			do()
			for _, s := range r.sends {
				if m, ok := s.Msg.(News); ok && m.Recs[0].ID == about.ID && !slices.Contains(s.To, about.ID) {
					n, gossip = n+len(s.To), gossip || s.Gossip
				}
			}
			return n, gossip
		}
		told, gossip := tells(func() { r.step(News{From: about.ID, Recs: []Rec{rec}}) })
		if amount(told) != tt.told || gossip != tt.gossip {
			t.Errorf("%s: told %d at once, gossip %v, want %s, %v", tt.why, told, gossip, tt.told, tt.gossip)
		}
		if tt.fails {
			other := r.watches.around(nil, about)
			o := other[slices.IndexFunc(other, func(o *row) bool { return o != r.self })]
			r.table.edit(o, func() { o.State = Failed })
		}
		r.now += TickEvery
		if later, _ := tells(r.tickNow); amount(later) != tt.later {
			t.Errorf("%s: told %d a tick later, want %s", tt.why, later, tt.later)
		}
		if again, _ := tells(r.tickNow); again != 0 {
			t.Errorf("%s: told %d again", tt.why, again)
		}
	}
}

// learn announces s, as parseRec reads it, about each of ids. The sender is that member.
func (r *rig) learn(s string, ids ...ID) {
	for _, id := range ids {
		rec, in := r.table.export(r.table.rows[id]), parseRec(r.t, s)
		rec.Epoch, rec.State, rec.Cause = in.Epoch, in.State, in.Cause
		r.step(News{From: id, Recs: []Rec{rec}})
	}
}

// along returns the member so many places after this peer on the ring, or before it.
func (r *rig) along(places int) *row {
	return r.table.ring[(slices.Index(r.table.ring, r.self)+places+len(r.table.ring))%len(r.table.ring)]
}

// toldOf returns the receivers of all news of id since the last call.
func (r *rig) toldOf(id ID) (to []ID) {
	for _, s := range r.sends {
		if m, ok := s.Msg.(News); ok && m.Recs[0].ID == id {
			to = append(to, s.To...)
		}
	}
	r.sends = nil
	return to
}

// Neighbours that are out of rotation are not relied on. The next ones take their shares,
// whether they know it before the verdict or a tick later.
func TestSharesOfTheAbsent(t *testing.T) {
	const members = 2 * directSends
	view := newRig(t, members)
	about, absent := view.along(0).ID, []ID{view.along(1).ID, view.along(-2).ID}
	for _, known := range []bool{true, false} {
		told := map[ID]int{}
		for _, place := range []int{-5, -4, -3, -1, 2, 3, 4, 5} {
			c := New(Config{Self: view.along(place).Rec, ForgetAfter: time.Hour}, view.now)
			r := &rig{Core: c, t: t, now: view.now}
			r.step(Table{From: about, Recs: tableOf(members)})
			if known {
				r.learn("1 suspect deaf", absent...)
			}
			r.learn("1 suspect deaf", about)
			r.learn("1 suspect deaf", absent...)
			r.step(Tick{})
			to := r.toldOf(about)
			if slices.Contains(to, r.self.ID) || slices.Contains(to, about) {
				t.Errorf("known %v: the neighbour at %d tells itself or the member", known, place)
			}
			for _, id := range to {
				told[id]++
			}
		}
		for place := 5; place <= members-5; place++ {
			if n := told[view.along(place).ID]; n < toldBy || known && n > toldBy {
				t.Errorf("known %v: the member at %d is told %d times, want %d", known, place, n, toldBy)
			}
		}
	}
}

// A peer that is out of rotation still tells its share: it may have made the verdict.
func TestSuspectTellsItsShare(t *testing.T) {
	r := newRig(t, 2*directSends)
	r.Core.own.suspectSelf(Lossy)
	id := r.along(1).ID
	if r.learn("1 left", id); len(r.toldOf(id)) == 0 {
		t.Error("it tells nobody")
	}
}

// A share is taken over only while the verdict is new and holds.
func TestRetellingEnds(t *testing.T) {
	for _, tt := range []struct {
		why  string
		then func(r *rig)
		want bool
	}{
		{"the verdict is new", func(r *rig) { r.wait(massWithin - TickEvery) }, true},
		{"it is old", func(r *rig) { r.wait(massWithin + TickEvery) }, false},
		{"the member is back", func(r *rig) { r.learn("2 alive", r.about.ID) }, false},
		{"the member is dropped", func(r *rig) { r.identity.drop(r.about) }, false},
	} {
		r := newRig(t, 2*directSends)
		r.about = r.along(1)
		r.learn("1 failed crashed", r.about.ID)
		tt.then(r)
		r.learn("1 failed crashed", r.along(-1).ID, r.along(2).ID)
		r.sends = nil
		r.tickNow()
		if got := len(r.toldOf(r.about.ID)) > 0; got != tt.want {
			t.Errorf("%s: takes over %v, want %v", tt.why, got, tt.want)
		}
	}
}

// The ring may shrink to nothing while shares are still to be taken over.
func TestRetellingOnAShrunkenRing(t *testing.T) {
	r := newRig(t, directSends+2)
	for len(r.table.ring) > 1 {
		r.learn("1 left", r.along(1).ID)
	}
	r.sends = nil
	r.tickNow()
	r.step(Leave{})
	r.tickNow()
	for i := 1; i < directSends+2; i++ {
		if n := newsTo(r.sends, recOf(i).ID, recOf(i).ID); n != nil {
			t.Errorf("sends %+v although nobody is left", n)
		}
	}
}

// However many verdicts arrive, only so many are kept for retelling.
func TestRetellingsAreBounded(t *testing.T) {
	r := newRig(t, 2*directSends)
	rec := r.table.export(r.along(directSends))
	for range maxRetellings + 1 {
		rec.Epoch, rec.State, rec.Cause = rec.Epoch+1, Suspect, Deaf
		r.Step(r.now, News{From: rec.ID, Recs: []Rec{rec}})
	}
	if got := len(r.spread.retellings); got != maxRetellings {
		t.Errorf("%d are kept, want %d", got, maxRetellings)
	}
}
