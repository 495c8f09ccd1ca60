package core

import (
	"slices"
	"testing"
	"time"
)

// Each row gives gossip about a member, followed by the expected change, log levels and counters.
func TestChangesAreReported(t *testing.T) {
	info := []LogLevel{LogInfo}
	warn := []LogLevel{LogWarn}
	r := newFixture(t, 7)
	id := r.subject.ID
	since := r.now
	for _, tt := range []struct {
		news              string
		want              Change
		logs              []LogLevel
		suspicions, flaps uint64
	}{
		{"1 suspect overdue", Change{StateChanged, id, Alive, Suspect, Overdue}, info, 1, 0},
		{"1 suspect lossy", Change{Updated, id, Suspect, Suspect, Lossy}, nil, 1, 0},
		{"1 failed unreachable", Change{StateChanged, id, Suspect, Failed, Unreachable}, warn, 1, 0},
		{"2 alive", Change{StateChanged, id, Failed, Alive, NoCause}, info, 1, 1},
		{"2 failed crashed", Change{StateChanged, id, Alive, Failed, Crashed}, warn, 2, 1},
		{"3 alive deaf", Change{StateChanged, id, Failed, Alive, NoCause}, info, 2, 2},
		{"3 left", Change{StateChanged, id, Alive, Left, NoCause}, info, 2, 2},
	} {
		r.now += time.Second
		if tt.want.Kind == StateChanged {
			since = r.now
		}
		out := r.receiveNews(id, tt.news)
		var logs []LogLevel
		for _, l := range out.Logs {
			logs = append(logs, l.Level)
		}
		if !slices.Equal(out.Changes, []Change{tt.want}) || !slices.Equal(logs, tt.logs) {
			t.Errorf("%s: Changes = %v, Logs = %v, want the change %v and the log levels %v", tt.news, out.Changes, out.Logs, tt.want, tt.logs)
		}
		if s := r.Stats(); s.Suspicions != tt.suspicions || s.Flaps != tt.flaps {
			t.Errorf("%s: %d suspicions and %d flaps, want %d and %d", tt.news, s.Suspicions, s.Flaps, tt.suspicions, tt.flaps)
		}
		if in, _ := r.Shown(id); in.Since != since {
			t.Errorf("after the gossip %s: Shown().Since = %v, want %v", tt.news, in.Since, since)
		}
	}
}

func TestRemovalIsReportedAsDroppedOrSuperseded(t *testing.T) {
	for news, want := range map[string]ChangeKind{"1 forgotten": Dropped, "1 replaced": Superseded} {
		r := newFixture(t, 4)
		if got := r.receiveNews(r.subject.ID, news).Changes; len(got) != 1 || got[0].Kind != want {
			t.Errorf("gossip %s: changes = %v, want one of kind %v", news, got, want)
		}
	}
}

func TestOnlyThisPeerIsShownAsSelf(t *testing.T) {
	r := newFixture(t, 2)
	self, _ := r.Shown(r.Self())
	other, _ := r.Shown(r.subject.ID)
	if !self.Self || other.Self {
		t.Errorf("Shown().Self = %v for this peer and %v for another, want true and false", self.Self, other.Self)
	}
}

// A large cluster's first table is summarized in one log line, but members that join later are
// logged individually.
func TestJoinsAfterInitialSyncAreLoggedIndividually(t *testing.T) {
	r := newFixture(t, 2*maxDirectClusterSize)
	rec := recOf(1000)
	if logs := r.step(Gossip{From: rec.ID, Records: []Record{rec}}).Logs; len(logs) != 1 || logs[0].Text != "member joined" {
		t.Errorf("logs = %v, want one line saying that the member joined", logs)
	}
}

// A peer's own observations affect how it shows a member only if they are worse than the shared
// record.
func TestLocalObservationsAdjustShownState(t *testing.T) {
	cutOff := func(r *fixture, d time.Duration) { r.hearOnly(); r.wait(silentAfter + TickEvery + d) }
	for _, tt := range []struct {
		why         string
		do          func(r *fixture)
		self, about string
	}{
		{"SWIM alone changes nothing", func(r *fixture) { r.step(SwimStatus{Peer: r.subject.ID, Dead: true}) }, "alive", "alive"},
		{"a refusal does not show at once", func(r *fixture) { r.votes("rhhhhh") }, "alive", "alive"},
		{"a suspect keeps its cause when it refuses", func(r *fixture) {
			r.receiveOwnNews("1 suspect lossy", r.subject.ID)
			r.votes("rhhhhh")
			r.wait(TickEvery)
		}, "alive", "suspect lossy"},
		{"and when this peer doubts", func(r *fixture) { r.receiveOwnNews("1 suspect lossy", r.subject.ID); cutOff(r, 0) }, "alive", "suspect lossy"},
		{"a peer that is cut off for long still selects itself", func(r *fixture) { cutOff(r, suspectTimeout) }, "alive", "failed unreachable"},
		{"it believes that a member left", func(r *fixture) { cutOff(r, suspectTimeout); r.receiveOwnNews("1 left", r.subject.ID) }, "alive", "left"},
		{"and that it left itself", func(r *fixture) { cutOff(r, 0); r.step(Leave{}) }, "left", "suspect overdue"},
		{"a suspect that hears others does not select itself", func(r *fixture) { r.receiveClaim("1 suspect unreachable") }, "suspect unreachable", "alive"},
		{"a member that is heard again shows at once, even if it was never accused", func(r *fixture) {
			r.step(Stall{Gap: stallWindow})
			r.hearOnly(r.table.rows[recOf(1).ID])
			r.wait(silentAfter + TickEvery)
			r.step(HeardAgain{Peer: r.subject.ID})
		}, "alive", "alive"},
	} {
		r := newFixture(t, 7)
		r.now += time.Millisecond
		tt.do(r)
		self := r.shownAs(r.Self())
		about := r.shownAs(r.subject.ID)
		if self != tt.self || about != tt.about {
			t.Errorf("%s: this peer is shown as %q and the other member as %q, want %q and %q", tt.why, self, about, tt.self, tt.about)
		}
	}
}

// A member that refuses connections only from this peer is shown as alive again once it stops being
// a partner. The peer no longer dials it, so the refusal would otherwise never be cleared.
func TestMemberThatRefusesOnlyThisPeerIsShownAliveOnceUnwatched(t *testing.T) {
	r := newFixture(t, 30)
	nearer := r.ringMemberAt(1).ID
	r.receiveOwnNews("1 left", nearer)
	r.subject = r.ringMemberAt(3)
	r.setOwnEvidence(Refuses)
	r.receiveVote(Vote{From: r.ringMemberAt(2).ID, Evidence: Hears})
	r.wait(TickEvery)
	before := r.shownAs(r.subject.ID)
	r.receiveOwnNews("2 alive", nearer)
	if got := r.shownAs(r.subject.ID); before != "suspect unreachable" || got != "alive" {
		t.Errorf("the member is shown as %q while watched and %q afterwards, want \"suspect unreachable\" and then \"alive\"", before, got)
	}
}

// A crashed member needs time to restart, so the first reconnection attempt is delayed.
func TestFirstReconnectToCrashedMemberIsDelayed(t *testing.T) {
	r := newFixture(t, 7)
	r.votes("rrrr..")
	soon := r.contacted(maxReconnectWait / 2)[r.subject.ID]
	later := r.contacted(maxReconnectWait)[r.subject.ID]
	if soon != 0 || later == 0 {
		t.Errorf("got %d dials within maxReconnectWait/2 and %d afterwards, want 0 and at least 1", soon, later)
	}
}

// Members that had already failed when this peer learned of them do not count as evidence of a
// partition.
func TestOldFailuresAreNotPartitionEvidence(t *testing.T) {
	r := newFixture(t, 4)
	recs := tableOf(10)[4:]
	for i := range recs {
		recs[i].State = Failed
	}
	r.step(Table{From: recOf(1).ID, Records: recs})
	if r.selfState.partitionAt != 0 {
		t.Error("old failures were detected as a partition, want none")
	}
}

// Names, addresses and votes can be forged, so memory must not grow with their number.
func TestDroppedRowsLeaveNoIndexEntries(t *testing.T) {
	r := newFixture(t, 4)
	r.votes("hhh")
	if len(r.table.scheduled) != 1 {
		t.Errorf("%d rows are scheduled after two votes on one member, want 1", len(r.table.scheduled))
	}
	r.receiveNews(r.subject.ID, "2 left", func(rec *Record) { rec.Prev = 77 })
	r.now += r.cfg.ForgetAfter
	r.tickNow()
	if len(r.table.rows) != 3 || len(r.table.byName) != 3 || len(r.table.byAddr) != 3 || len(r.table.successors) != 0 {
		t.Errorf("after members were dropped, the table indexes %d rows, %d names and %d addresses (want 3 each) and %d predecessors (want 0)", len(r.table.rows), len(r.table.byName), len(r.table.byAddr), len(r.table.successors))
	}
}
