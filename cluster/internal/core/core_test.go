package core

import (
	"slices"
	"testing"
	"time"
)

// A new peer is alive with incarnation 1 and metadata version 1, and knows only itself.
func TestNewPeerIsAliveAndKnowsOnlyItself(t *testing.T) {
	c := New(Config{Self: Record{ID: 5, Name: "a", Addr: recOf(0).Addr}, Body: []byte("tags")}, time.Second)
	if rec, ok := c.Lookup(5); !ok || formatRec(&rec) != "1 alive" || rec.MetaVersion != 1 {
		t.Errorf("Lookup(self) = %+v, %v, want alive with incarnation 1 and MetaVersion 1", rec, ok)
	}
	if number, body := c.Body(5); number != 1 || string(body) != "tags" {
		t.Errorf("Body(self) = %q with version %d, want the configured body with version 1", body, number)
	}
	if rec, ok := c.Lookup(6); ok {
		t.Errorf("Lookup(unknown ID) = %+v, want no record", rec)
	}
	if number, body := c.Body(6); number != 0 || body != nil {
		t.Errorf("Body(unknown ID) = %q with version %d, want nil and 0", body, number)
	}
}

func TestStatsCountMembersAndNeighbours(t *testing.T) {
	r := newLoneFixture(t)
	if s := r.Stats(); s.Joined || s.Known != 1 || s.Partners != 0 {
		t.Errorf("Stats() of a lone peer = %+v, want not joined, 1 known and no neighbours", s)
	}
	r.step(Table{From: recOf(1).ID, Records: tableOf(20)})
	if s := r.Stats(); !s.Joined || s.Known != 20 || s.Partners != 2*watchWidth {
		t.Errorf("Stats() = %+v, want joined, 20 known and %d neighbours", s, 2*watchWidth)
	}
}

// The initial sync is done when a peer has a table and the tags of every member in rotation. After
// the first table, it waits up to maxMetadataWait for missing tags and newestMetadataWait for newer
// ones.
func TestInitialSyncDoneOnceTableArrivesAndTagsArriveOrTimeOut(t *testing.T) {
	table := Table{From: recOf(1).ID, Records: append(tableOf(2), failedRecs(1)...)}
	tags := Metadata{Peer: recOf(1).ID, Version: 1}
	newer := MetadataVersion{Peer: recOf(1).ID, Version: 2}
	for _, tt := range []struct {
		why    string
		inputs []Input
		after  time.Duration
		want   bool
	}{
		{"no table", nil, 2 * maxMetadataWait, false},
		{"tags are missing", []Input{table}, maxMetadataWait, false},
		{"it has waited long enough", []Input{table}, maxMetadataWait + 1, true},
		{"only those of a failed member", []Input{table, tags}, 0, true},
		{"newer ones are missing", []Input{table, tags, newer}, newestMetadataWait, false},
		{"the older ones will do", []Input{table, tags, newer}, newestMetadataWait + 1, true},
	} {
		r := newLoneFixture(t)
		for _, in := range tt.inputs {
			r.step(in)
		}
		r.now += tt.after
		r.step(Beats{})
		if r.InitialSyncDone() != tt.want {
			t.Errorf("%s: InitialSyncDone() = %v, want %v", tt.why, r.InitialSyncDone(), tt.want)
		}
	}
}

// A member that announces its departure on a stream is marked as left, unless it is already
// forgotten or replaced. An announcement with this peer's ID or an unknown ID is ignored.
func TestLeaveAnnouncementMarksMemberLeft(t *testing.T) {
	for before, want := range map[string]string{
		"1 alive": "1 left", "1 failed crashed": "1 left", "1 forgotten": "1 forgotten", "1 replaced": "1 replaced",
	} {
		r := newFixture(t, 3)
		r.apply(parseRec(t, before))
		for _, id := range []ID{r.subject.ID, r.self.ID, 77} {
			r.step(LeaveAnnounced{Peer: id})
		}
		if got := formatRec(&r.subject.Record); got != want || r.self.State != Alive {
			t.Errorf("LeaveAnnounced for %s: record = %s, want %s; own state = %v, want alive", before, got, want, r.self.State)
		}
	}
}

// Some suspicions, such as "stalled", can only come from the affected member. They take effect
// immediately, even when they arrive in another member's table. A failure in such a table does not,
// whatever its cause.
func TestSelfReportedSuspicionAppliesImmediately(t *testing.T) {
	for says, want := range map[string]State{"1 suspect overdue": Alive, "1 suspect stalled": Suspect, "1 failed deaf": Alive} {
		r := newFixture(t, 3)
		rec := r.table.export(r.subject)
		in := parseRec(t, says)
		rec.State = in.State
		rec.Cause = in.Cause
		r.step(Table{From: recOf(1).ID, Records: []Record{rec}})
		if r.subject.State != want {
			t.Errorf("after merging a table with the record %s: member state = %v, want %v", says, r.subject.State, want)
		}
	}
}

// A member sends its metadata once to each alive or suspect member, up to maxBroadcastTargets.
func TestMetadataIsSentToAliveAndSuspectMembers(t *testing.T) {
	r := newFixture(t, 2)
	for _, s := range []string{"5 a 1 suspect", "6 b 2 failed", "7 c 3 left", "8 d 4 forgotten"} {
		r.step(Gossip{Records: []Record{parseMember(t, s)}})
	}
	to := r.step(SetMetadata{}).Sends[0].To
	got := slices.Sorted(slices.Values(to))
	want := []ID{5, recOf(1).ID}
	if !slices.Equal(got, want) {
		t.Errorf("metadata was sent to %v, want %v", got, want)
	}

	r = newFixture(t, 2*maxBroadcastTargets)
	r.step(Gossip{Records: []Record{parseMember(t, "6 b 2 failed")}})
	to = r.step(SetMetadata{}).Sends[0].To
	if len(to) != maxBroadcastTargets || slices.Contains(to, 6) {
		t.Errorf("metadata was sent to %d members of a large cluster, want %d live ones", len(to), maxBroadcastTargets)
	}
}

// Jitter covers its whole range, so that peers do not act in lockstep.
func TestJitterVariesDurationByUpTo25Percent(t *testing.T) {
	g := rng(1)
	var got []time.Duration
	for range 200 {
		got = append(got, g.jitter(time.Second))
	}
	least := slices.Min(got).Seconds()
	most := slices.Max(got).Seconds()
	if least < 0.75 || least > 0.8 || most < 1.2 || most > 1.25 {
		t.Errorf("jitter(1s) ranges from %v to %v s, want about 0.75 to 1.25", least, most)
	}
}
