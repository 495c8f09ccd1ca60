package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// parseRec parses an incarnation, a state and an optional cause, such as "2 suspect overdue".
func parseRec(t testing.TB, s string) (rec Record) {
	var state, cause string
	if n, _ := fmt.Sscan(s, &rec.Incarnation, &state, &cause); n < 2 {
		t.Fatalf("record %q needs an incarnation and a state", s)
	}
	for st := Alive; st <= Replaced; st++ {
		if st.String() == state {
			rec.State = st
		}
	}
	for c := NoCause; c <= Deaf; c++ {
		if c.String() == cause {
			rec.Cause = c
		}
	}
	if rec.State == 0 || rec.Cause.String() != cause {
		t.Fatalf("record %q has an unknown state or cause", s)
	}
	return rec
}

func formatRec(r *Record) string {
	return strings.TrimSpace(fmt.Sprint(r.Incarnation, " ", r.State, " ", r.Cause))
}

// apply updates the subject's row if rec is newer, and discards the messages sent so far.
func (r *fixture) apply(rec Record) {
	if rec.supersedes(&r.subject.Record) {
		full := r.table.export(r.subject)
		full.Incarnation = rec.Incarnation
		full.State = rec.State
		full.Cause = rec.Cause
		r.step(Gossip{From: full.ID, Records: []Record{full}})
	}
	r.sends = nil
}

// Each row gives the local record, an incoming record, and whether the member is heard. The result
// is checked immediately and again after verdictConfirmWait.
func TestMergeAppliesDefersOrIgnoresIncomingRecord(t *testing.T) {
	for _, tt := range []struct {
		have, got, how string // how: by gossip, in another member's table, or in the member's own
		heard          bool
		now, later     string
	}{
		// Gossip takes effect immediately if it supersedes the local record.
		{"1 alive", "1 suspect overdue", "news", true, "1 suspect overdue", "1 suspect overdue"},
		{"1 alive", "1 failed crashed", "news", true, "1 failed crashed", "1 failed crashed"},
		{"1 suspect overdue", "1 suspect deaf", "news", true, "1 suspect deaf", "1 suspect deaf"},
		{"1 suspect deaf", "1 suspect overdue", "news", true, "1 suspect deaf", "1 suspect deaf"},
		{"1 suspect overdue", "1 alive", "news", true, "1 suspect overdue", "1 suspect overdue"},
		{"1 suspect overdue", "2 alive", "news", true, "2 alive", "2 alive"},
		{"2 alive", "1 failed crashed", "news", true, "2 alive", "2 alive"},
		{"1 failed crashed", "2 alive", "news", true, "2 alive", "2 alive"},
		{"1 failed crashed", "2 suspect mute", "news", true, "2 suspect mute", "2 suspect mute"},
		{"1 failed crashed", "1 left", "news", true, "1 left", "1 left"},
		{"1 left", "1 failed crashed", "news", true, "1 left", "1 left"},
		{"1 left", "1 forgotten", "news", true, "1 forgotten", "1 forgotten"},
		{"1 replaced", "1 forgotten", "news", true, "1 replaced", "1 replaced"},
		{"1 replaced", "2 alive", "news", true, "2 alive", "2 alive"},

		// A verdict in a table may be stale, so the member first gets a chance to refute it.
		{"1 alive", "1 suspect overdue", "table", false, "1 alive", "1 suspect overdue"},
		{"1 alive", "1 failed crashed", "table", false, "1 alive", "1 failed crashed"},
		{"1 alive", "1 forgotten", "table", true, "1 alive", "1 alive"},
		{"1 alive", "1 forgotten", "table", false, "1 alive", "1 forgotten"},
		{"1 alive", "1 failed crashed", "table", true, "1 alive", "1 alive"},
		{"1 suspect overdue", "1 failed crashed", "table", false, "1 suspect overdue", "1 failed crashed"},
		{"1 suspect overdue", "1 failed crashed", "table", true, "1 suspect overdue", "1 suspect overdue"},
		{"1 alive", "3 failed crashed", "table", true, "1 alive", "1 alive"},
		{"1 alive", "3 failed crashed", "table", false, "1 alive", "3 failed crashed"},

		// A sender's doubt about a known member is not a verdict.
		{"1 alive", "1 alive overdue", "table", false, "1 alive", "1 alive"},
		{"1 failed crashed", "2 alive overdue", "table", true, "2 alive", "2 alive"},

		// Records that only the member can issue, or that are no worse, need no confirmation.
		{"1 alive", "1 left", "table", true, "1 left", "1 left"},
		{"1 alive", "1 replaced", "table", true, "1 replaced", "1 replaced"},
		{"1 failed crashed", "2 alive", "table", true, "2 alive", "2 alive"},
		{"1 failed crashed", "2 failed crashed", "table", true, "2 failed crashed", "2 failed crashed"},
		{"1 failed crashed", "3 suspect mute", "table", true, "3 suspect mute", "3 suspect mute"},
		{"1 alive", "2 alive", "table", true, "2 alive", "2 alive"},
		{"1 alive", "1 suspect deaf", "table", true, "1 suspect deaf", "1 suspect deaf"},
		{"1 alive", "2 suspect overdue", "own", true, "2 suspect overdue", "2 suspect overdue"},
		{"1 alive", "1 suspect deaf", "own", true, "1 suspect deaf", "1 suspect deaf"},
		{"2 alive", "1 suspect deaf", "own", true, "2 alive", "2 alive"},
	} {
		t.Run(fmt.Sprint(tt.have, " + ", tt.how, " ", tt.got, " heard ", tt.heard), func(t *testing.T) {
			r := newFixture(t, 7)
			r.apply(parseRec(t, tt.have))
			if !tt.heard && r.subject.watch != nil { // silent for a while, but no verdict yet
				r.subject.watch.lastHeard = 0
				r.subject.watch.startedAt = r.now - silentAfter/2
				r.quiet[r.subject.ID] = true
			}
			rec := r.table.export(r.subject)
			from := recOf(1).ID
			in := parseRec(t, tt.got)
			if in.Incarnation > rec.Incarnation {
				rec.DampingLevel++
			}
			rec.Incarnation = in.Incarnation
			rec.State = in.State
			rec.Cause = in.Cause
			switch tt.how {
			case "news":
				r.step(Gossip{From: from, Records: []Record{rec}})
			case "own":
				from = rec.ID
				fallthrough
			case "table":
				r.step(Table{From: from, Records: []Record{rec}})
			}
			if got := formatRec(&r.subject.Record); got != tt.now {
				t.Errorf("record right after the merge = %q, want %q", got, tt.now)
			}
			heldBack := tt.how == "table" && r.subject.pendingVerdict != nil
			if tt.now != tt.later || heldBack {
				if n := newsTo(r.sends, rec.ID, rec.ID); n == nil || formatRec(n) != tt.got || n.DampingLevel != rec.DampingLevel {
					t.Errorf("the suspected member was sent %+v, want %+v", n, rec)
				}
			}
			r.wait(verdictConfirmWait)
			if got := formatRec(&r.subject.Record); got != tt.later {
				t.Errorf("member record after the wait for confirmation = %q, want %q", got, tt.later)
			}
		})
	}
}

// The sender of outdated gossip gets the current record, unless the gossip was about the sender
// itself.
func TestOutdatedGossipGetsCurrentRecordInReply(t *testing.T) {
	for _, tt := range []struct {
		from ID
		want bool
	}{{recOf(1).ID, true}, {recOf(6).ID, false}, {0, false}} {
		r := newFixture(t, 7)
		r.apply(parseRec(t, "2 alive"))
		rec := r.table.export(r.subject)
		rec.Incarnation = 1
		rec.State = Suspect
		rec.Cause = Overdue
		r.step(Gossip{From: tt.from, Records: []Record{rec}})
		if got := newsTo(r.sends, tt.from, rec.ID) != nil; got != tt.want {
			t.Errorf("outdated gossip from %d: replied = %v, want %v", tt.from, got, tt.want)
		}
	}
}

// Gossip that is already known gets no response and is not relayed, or it would circulate forever.
func TestKnownUpdateIsNotRebroadcast(t *testing.T) {
	r := newFixture(t, 7)
	r.apply(parseRec(t, "1 suspect overdue"))
	if out := r.receiveNews(recOf(1).ID, "1 suspect overdue"); len(out.Sends) > 0 {
		t.Errorf("sent %+v after a known update, want nothing", out.Sends)
	}
}

// Verdicts received in a table are not relayed. They need no response either, because the sender
// receives this peer's table anyway.
func TestFailuresLearnedFromTableExchangeAreNotRebroadcast(t *testing.T) {
	for _, tt := range []struct {
		member int
		rec    string
	}{{6, "1 suspect overdue"}, {6, "2 left"}, {50, "1 left"}, {50, "1 suspect overdue"}} {
		r := newFixture(t, 7)
		r.apply(parseRec(t, "2 alive"))
		rec := recOf(tt.member)
		in := parseRec(t, tt.rec)
		rec.Incarnation = in.Incarnation
		rec.State = in.State
		rec.Cause = in.Cause
		if out := r.step(Table{From: recOf(1).ID, Records: []Record{rec}}); len(out.Sends) > 0 {
			t.Errorf("after a table with member %d as %s: sent %+v, want no messages", tt.member, tt.rec, out.Sends)
		}
	}
}

// A newcomer relays the recently joined members in its first table, because other newcomers may
// have missed them.
func TestNewMemberRelaysOnlyRecentJoins(t *testing.T) {
	r := newLoneFixture(t)
	recs := tableOf(7)
	for i := range recs {
		recs[i].Age = time.Minute
	}
	recs[3].Age = 0
	r.step(Table{From: recOf(1).ID, Records: recs})
	var relayed []ID
	for _, rec := range r.sends[len(r.sends)-1].Msg.(Gossip).Records {
		if rec.ID != r.self.ID {
			relayed = append(relayed, rec.ID)
		}
	}
	if len(relayed) != 1 || relayed[0] != recs[3].ID {
		t.Errorf("relayed %v, want only %v", relayed, recs[3].ID)
	}
}

// After its first table, a peer announces itself to every member in one message and relays no old
// records. A large cluster is logged once, in a single line.
func TestNewMemberAnnouncesItselfAfterFirstTableExchange(t *testing.T) {
	for members, lines := range map[int]int{7: 6, maxDirectClusterSize: maxDirectClusterSize - 1, maxDirectClusterSize + 1: 1} {
		r := newLoneFixture(t)
		recs := tableOf(members)
		for i := range recs {
			recs[i].Age = time.Minute
		}
		if out := r.step(Table{From: recOf(1).ID, Records: recs}); len(out.Logs) != lines {
			t.Errorf("cluster of %d: merging the first table logged %d lines, want %d", members, len(out.Logs), lines)
		}
		if len(r.sends) != 3 {
			t.Errorf("cluster of %d: sent %d messages, want 3 (own record, metadata and one batch)", members, len(r.sends))
		}
		if got := r.sends[0].To; len(got) != members-1 {
			t.Errorf("cluster of %d: the new member announced itself to %v, want each other member once", members, got)
		}
		if out := r.step(Table{From: recOf(1).ID, Records: tableOf(members)}); len(out.Logs) > 0 {
			t.Errorf("cluster of %d: the second table logged %v, want nothing", members, out.Logs)
		}
	}
}

// Receiving its own table does not make a peer joined, nor does it clear an ID collision detected
// earlier.
func TestReceivingOwnTableIsNotAJoin(t *testing.T) {
	r := newLoneFixture(t)
	twin := recOf(0)
	twin.Name = "twin"
	r.step(Table{From: r.self.ID, Records: []Record{twin}})
	r.step(Table{From: r.self.ID, Records: r.Table(nil)})
	if r.Stats().Joined || !r.NeedsNewID() {
		t.Errorf("Joined = %v, NeedsNewID() = %v, want false and true", r.Stats().Joined, r.NeedsNewID())
	}
}

// A table carries the newest announced metadata version, even if that metadata has not arrived yet.
// Otherwise tables would still differ after an exchange.
func TestTableCarriesNewestMetadataVersion(t *testing.T) {
	x := newFixture(t, 3)
	y := newFixture(t, 3)
	x.step(MetadataVersion{Peer: x.subject.ID, Version: 5})
	y.step(Table{From: recOf(1).ID, Records: x.Table(nil)})
	if x.Hash() != y.Hash() {
		t.Errorf("hashes differ after the merge (MetaVersion %d and %d), want them equal", x.subject.Record.MetaVersion, y.subject.Record.MetaVersion)
	}
}

// A member that returns from an outage that this peer never saw still counts as evidence of a
// partition. Two such members out of seven are enough.
func TestMissedOutagesCountAsPartitionEvidence(t *testing.T) {
	for _, tt := range []struct {
		members int
		news    []string
		want    bool
	}{
		{2, []string{"2 alive"}, true},
		{1, []string{"2 alive"}, false},
		{1, []string{"2 suspect deaf"}, false},
		{1, []string{"1 suspect deaf", "2 alive"}, false},
	} {
		r := newFixture(t, 7)
		for i := range tt.members {
			for _, s := range tt.news {
				r.receiveOwnNews(s, recOf(i+1).ID)
			}
		}
		if got := r.selfState.partitionAt > 0; got != tt.want {
			t.Errorf("%d members gossip %q: partition detected = %v, want %v", tt.members, tt.news, got, tt.want)
		}
	}
}

// After an exchange, two tables are equal, whichever record each side started with.
func TestTablesAreEqualAfterAnExchange(t *testing.T) {
	states := []string{
		"1 alive", "1 suspect overdue", "1 suspect deaf", "1 failed crashed", "1 left", "1 forgotten",
		"1 replaced", "2 alive", "2 suspect mute", "2 failed unreachable",
	}
	for _, a := range states {
		for _, b := range states {
			x := newFixture(t, 7)
			y := newFixture(t, 7)
			for r, s := range map[*fixture]string{x: a, y: b} {
				r.apply(parseRec(t, s))
				if r.subject.watch != nil {
					r.subject.watch.lastHeard = 0
					r.subject.watch.startedAt = r.now - silentAfter/2
				}
				r.quiet[r.subject.ID] = true
			}
			tx := x.Table(nil)
			ty := y.Table(nil)
			x.step(Table{From: recOf(1).ID, Records: ty})
			y.step(Table{From: recOf(1).ID, Records: tx})
			x.wait(verdictConfirmWait)
			y.wait(verdictConfirmWait)
			gx := formatRec(&x.subject.Record)
			gy := formatRec(&y.subject.Record)
			if gx != gy || x.Hash() != y.Hash() {
				t.Errorf("after a table exchange, the two peers' records %q and %q became %q and %q, want equal records and table hashes", a, b, gx, gy)
			}
		}
	}
}

// A vote on an unknown instance triggers a table exchange with the sender. A second vote does not.
func TestVoteOnUnknownMemberTriggersOneExchange(t *testing.T) {
	r := newFixture(t, 7)
	for seq, want := range []int{1, 0} {
		out := r.step(VoteReceived{Vote{About: recOf(50).ID, From: recOf(1).ID, Incarnation: 1, Seq: uint64(seq + 1), Evidence: Silent, WantsReply: true}})
		if len(out.PushPulls) != want {
			t.Errorf("after vote %d: PushPulls = %v, want %d entries", seq+1, out.PushPulls, want)
		}
	}
}

// A departed member's age counts from its departure, not from when this peer learned of it.
func TestDepartedMemberAgeCountsFromDeparture(t *testing.T) {
	r := newFixture(t, 7)
	rec := r.table.export(r.subject)
	rec.State = Left
	rec.Age = time.Hour
	r.step(Table{From: recOf(1).ID, Records: []Record{rec}})
	if got := r.table.export(r.subject).Age; got != time.Hour {
		t.Errorf("exported Age = %v, want 1h", got)
	}
	in, _ := r.Shown(rec.ID)
	if in.Since != r.now {
		t.Errorf("Shown().Since is %v ago, want now", r.now-in.Since)
	}
}

// A record's age counts from its last change of state. A new cause does not reset it.
func TestNewFailureCauseDoesNotResetRecordAge(t *testing.T) {
	r := newFixture(t, 7)
	r.receiveNews(recOf(1).ID, "1 suspect overdue")
	r.wait(time.Second)
	r.receiveNews(r.subject.ID, "1 suspect mute", func(rec *Record) { rec.Age = 0 })
	if got := r.table.export(r.subject).Age; got != time.Second {
		t.Errorf("exported Age = %v, want 1s", got)
	}
}

// An unknown member is added in the state given by the table, unless it departed too long ago.
func TestUnknownMemberIsAddedUnlessLongGone(t *testing.T) {
	const forget = 72 * time.Hour
	for _, tt := range []struct {
		rec  string
		age  time.Duration
		want string // the state shown, or "" if the member is hidden
	}{
		{"1 alive", 1000 * time.Hour, "alive"},
		{"1 suspect overdue", 1000 * time.Hour, "suspect overdue"},
		{"1 failed crashed", time.Hour, "failed crashed"},
		{"1 failed crashed", forget * 9 / 10, "failed crashed"},
		{"1 failed crashed", forget - time.Hour, ""}, // this peer may have dropped it just now
		{"1 left", time.Hour, "left"},
		{"1 left", forget, ""},
		{"1 forgotten", time.Minute, ""},
		{"1 replaced", time.Minute, ""},
	} {
		r := newFixture(t, 7)
		rec := recOf(50)
		in := parseRec(t, tt.rec)
		rec.Incarnation = in.Incarnation
		rec.State = in.State
		rec.Cause = in.Cause
		rec.Age = tt.age
		out := r.step(Table{From: recOf(1).ID, Records: []Record{rec}})
		for _, c := range out.Changes {
			if c.Peer == rec.ID && c.Kind != Joined {
				t.Errorf("%s: change kind = %d, want only Joined", tt.rec, c.Kind)
			}
		}
		got := ""
		if in, ok := r.Shown(rec.ID); ok {
			got = verdict(in.ShownState, in.ShownCause)
		}
		if got != tt.want {
			t.Errorf("record %s with age %v: the member is shown as %q, want %q", tt.rec, tt.age, got, tt.want)
		}
	}
}

// If a new member's metadata does not arrive, the peer requests it.
func TestNewMemberIsAskedForItsRecord(t *testing.T) {
	r := newFixture(t, 3)
	r.step(Gossip{Records: []Record{recOf(3)}})
	r.wait(2 * fetchMetadataAfter)
	if !slices.ContainsFunc(r.sends, func(s Send) bool { return s.Msg == MetadataRequest{From: r.self.ID, Owner: recOf(3).ID, MinVersion: 1} }) {
		t.Errorf("sent %+v, want a MetadataRequest for the new member", r.sends)
	}
}

// Each departed member expires at its own deadline, which is reported as a change.
func TestEachDepartedMemberExpiresAtItsDeadline(t *testing.T) {
	r := newFixture(t, 7)
	recs := []Record{recOf(50), recOf(51), recOf(52)}
	for i, state := range []State{Left, Failed, Left} {
		recs[i].State = state
		recs[i].Age = time.Duration(3-i) * time.Hour
	}
	r.step(Table{From: recOf(1).ID, Records: recs})
	r.now += r.cfg.ForgetAfter - 4*time.Hour
	for _, rec := range recs {
		r.now += time.Hour
		r.tickNow()
		if got := r.out.Changes; len(got) != 1 || got[0].Kind != Dropped || got[0].Peer != rec.ID {
			t.Errorf("changes = %+v, want only member %d dropped", got, rec.ID)
		}
	}
}

// A departed member is dropped when its retention ends, and no further sweep is scheduled.
func TestDepartedMemberIsDroppedAfterRetention(t *testing.T) {
	for state, keep := range map[State]time.Duration{Left: 72 * time.Hour, Forgotten: 72 * time.Hour, Replaced: replacedRetention} {
		r := newFixture(t, 7)
		rec := recOf(50)
		rec.State = state
		r.step(Table{From: recOf(1).ID, Records: []Record{rec}})
		r.now += keep - time.Second
		r.tickNow()
		if r.table.rows[rec.ID] == nil {
			t.Errorf("%v member was dropped before its retention ended", state)
		}
		r.now += time.Second
		r.tickNow()
		if r.table.rows[rec.ID] != nil || r.table.numGone != 0 {
			t.Errorf("%v member is still in the table after its retention", state)
		}
		if _, ok := r.Shown(rec.ID); ok {
			t.Errorf("%v member is still shown after its retention", state)
		}
		if r.table.nextExpiry != never {
			t.Errorf("%v member: nextExpiry = %v, want never", state, r.table.nextExpiry)
		}
	}
}

// A failed member disappears from the view after ForgetAfter. Its row is kept for reconnection for
// another ForgetAfter.
func TestFailedMembersAreEventuallyForgotten(t *testing.T) {
	r := newFixture(t, 7)
	rec := recOf(50)
	rec.State = Failed
	r.step(Table{From: recOf(1).ID, Records: []Record{rec}})
	for _, want := range []State{Forgotten, 0} {
		r.now += 72*time.Hour - time.Second
		r.tickNow()
		if got := r.table.rows[rec.ID]; got == nil || got.State == want {
			t.Fatalf("row a second before its deadline = %+v, want it present and not yet %v", got, want)
		}
		r.now += time.Second
		r.tickNow()
		got := State(0)
		if row := r.table.rows[rec.ID]; row != nil {
			got = row.State
		}
		if _, shown := r.Shown(rec.ID); got != want || shown {
			t.Errorf("at the retention deadline: member state = %v, visible = %v, want state %v and not visible", got, shown, want)
		}
	}
}

// When the table holds maxGone departed members, the oldest are evicted first. Members evict in
// different orders, so a full table accepts no departed members from another table.
func TestTableIsBounded(t *testing.T) {
	r := newFixture(t, 7)
	var recs []Record
	for i := range maxGone {
		rec := recOf(100 + i)
		rec.State = Left
		rec.Age = time.Duration(i+1) * time.Second
		recs = append(recs, rec)
	}
	r.step(Table{From: recOf(1).ID, Records: recs})
	if r.table.numGone != maxGone {
		t.Fatalf("the table holds %d departed members, want %d", r.table.numGone, maxGone)
	}
	other := recOf(90)
	other.State = Left
	if out := r.step(Table{From: recOf(1).ID, Records: []Record{other}}); len(out.Changes) > 0 {
		t.Errorf("merging a departed member into a full table caused the changes %+v, want none", out.Changes)
	}
	for i := range 3 {
		rec := r.table.export(r.table.rows[recOf(1+i).ID])
		rec.State = Left
		r.step(Gossip{From: rec.ID, Records: []Record{rec}})
	}
	r.tickNow()
	if r.table.numGone != maxGone || r.table.rows[recOf(1).ID] == nil || r.table.rows[recs[maxGone-1].ID] != nil {
		t.Errorf("the table holds %d departed members, want %d with the oldest evicted", r.table.numGone, maxGone)
	}
}

// Forged records cannot grow the ring beyond maxLive, whether they add new members or revive failed
// members.
func TestRingIsBounded(t *testing.T) {
	r := newLoneFixture(t)
	r.step(Table{From: recOf(1).ID, Records: tableOf(maxLive + 1)})
	rec := recOf(maxLive + 1)
	rec.State = Failed
	r.step(Gossip{Records: []Record{rec}})
	r.receiveOwnNews("2 alive", rec.ID)
	if got := len(r.table.ring); got != maxLive {
		t.Errorf("%d members on the ring, want %d", got, maxLive)
	}
	r.receiveOwnNews("2 left", rec.ID)
	r.receiveOwnNews("2 suspect deaf", recOf(1).ID)
	a := r.table.rows[rec.ID].State
	b := r.table.rows[recOf(1).ID].State
	if a != Left || b != Suspect {
		t.Errorf("with a full ring, the two updated members have the states %v and %v, want \"left\" and \"suspect\"", a, b)
	}
}

// Duplicate and outdated heartbeats are ignored, and a negative age cannot date one in the future.
func TestStaleHeartbeatsAreIgnored(t *testing.T) {
	r := newFixture(t, 7)
	r.now += time.Minute
	id := recOf(1).ID
	beat := func(count uint64, age time.Duration) (n int) {
		out := r.step(Beats{[]Beat{{Peer: id, Count: count, Age: age}}})
		return len(out.Heard)
	}
	if beat(5, time.Second) != 1 || beat(5, 0) != 0 || beat(4, 0) != 0 || beat(6, 2*time.Second) != 0 {
		t.Error("want the first heartbeat reported as heard, and the duplicate and outdated ones ignored")
	}
	beat(7, -time.Hour)
	if r.table.rows[id].lastSeen > r.now {
		t.Errorf("lastSeen is %v in the future after a heartbeat with a negative age", r.table.rows[id].lastSeen-r.now)
	}
	if got := r.AppendAckBeats(nil, r.now); len(got) != 2 || got[0].Peer != r.self.ID || got[1].Count != 7 {
		t.Errorf("AppendAckBeats() = %v, want this peer's heartbeat and one with count 7", got)
	}
}

// A digest contains this peer's heartbeat and those of other members that may be alive, each with
// its current age.
func TestDigestHasHeartbeatsOfLiveMembers(t *testing.T) {
	r := newFixture(t, 3)
	early := recOf(9)
	left := recOf(1).ID
	early.ID = r.self.ID - 1
	r.step(Gossip{From: early.ID, Records: []Record{early}})
	r.now += time.Minute
	out := r.step(Beats{[]Beat{{Peer: early.ID, Count: 5, Age: time.Second}, {Peer: r.self.ID, Count: 5}}})
	if want := []Beat{{early.ID, 5, r.now - time.Second}}; !slices.Equal(out.Heard, want) {
		t.Errorf("Output.Heard = %v, want %v", out.Heard, want)
	}
	r.step(Beats{[]Beat{{Peer: left, Count: 5}}})
	r.receiveOwnNews("1 left", left)
	want := []Beat{{r.self.ID, 3661, 0}, {early.ID, 5, 1500 * time.Millisecond}} // the clock began an hour ago
	if got := r.AppendAckBeats(nil, r.now+500*time.Millisecond); !slices.Equal(got, want) {
		t.Errorf("AppendAckBeats() = %v, want %v", got, want)
	}
}

// In a large cluster, successive digests cover every member's heartbeat.
func TestSuccessiveDigestsCoverAllMembers(t *testing.T) {
	c, _, now := coreOf(300)
	var beats []Beat
	for i := 1; i < 300; i++ {
		beats = append(beats, Beat{Peer: recOf(i).ID, Count: 1})
	}
	c.Step(now, Beats{beats})
	seen := map[ID]bool{}
	for range 5 {
		d := c.AppendAckBeats(nil, now)
		if len(d) > maxAckBeats {
			t.Fatalf("AppendAckBeats returned %d heartbeats, want at most %d", len(d), maxAckBeats)
		}
		for _, b := range d {
			seen[b.Peer] = true
		}
	}
	if len(seen) != 300 {
		t.Errorf("five digests covered %d members, want 300", len(seen))
	}
}
