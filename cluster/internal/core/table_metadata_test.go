package core

import (
	"strings"
	"testing"
	"time"
)

// Each row gives messages about a member's metadata, the version shown afterwards, and whether the
// peer requests the metadata within a second.
func TestNewestMetadataIsAppliedOrRequested(t *testing.T) {
	id := recOf(1).ID
	for _, tt := range []struct {
		why  string
		in   []Input
		want uint64
		asks bool
	}{
		{"the next number", []Input{Metadata{Peer: id, Version: 2}}, 2, false},
		{"the same number", []Input{Metadata{Peer: id, Version: 1, Body: []byte("x")}}, 1, false},
		{"an older one after a newer", []Input{Metadata{Peer: id, Version: 3}, Metadata{Peer: id, Version: 2}}, 3, false},
		{"a number alone", []Input{MetadataVersion{Peer: id, Version: 2}}, 1, true},
		{"a number, and its record", []Input{MetadataVersion{Peer: id, Version: 2}, Metadata{Peer: id, Version: 2}}, 2, true},
		{"a number, and an older record", []Input{MetadataVersion{Peer: id, Version: 3}, Metadata{Peer: id, Version: 2}}, 2, true},
		{"an older number after a newer", []Input{MetadataVersion{Peer: id, Version: 3}, MetadataVersion{Peer: id, Version: 2}, Metadata{Peer: id, Version: 2}}, 2, true},
		{"the number that it has", []Input{MetadataVersion{Peer: id, Version: 1}}, 1, false},
		{"the last number", []Input{MetadataVersion{Peer: id, Version: maxMetaVersion}}, 1, true},
		{"and its record", []Input{Metadata{Peer: id, Version: maxMetaVersion}}, maxMetaVersion, false},
		{"no number that anybody has", []Input{MetadataVersion{Peer: id, Version: maxMetaVersion + 1}}, 1, false},
		{"nor a record of it", []Input{Metadata{Peer: id, Version: maxMetaVersion + 1}}, 1, false},
		{"of one that is unknown", []Input{MetadataVersion{Peer: 77, Version: 5}, Metadata{Peer: 77, Version: 5}}, 1, false},
	} {
		r := newFixture(t, 3)
		for _, in := range tt.in {
			r.step(in)
		}
		r.wait(time.Second)
		if in, _ := r.Shown(id); in.BodyVersion != tt.want {
			t.Errorf("%s: BodyVersion = %d, want %d", tt.why, in.BodyVersion, tt.want)
		}
		if asks := r.requests(id); asks > 0 != tt.asks || asks > 5 {
			t.Errorf("%s: the peer sent %d metadata requests, want requests sent = %v, and never more than 5", tt.why, asks, tt.asks)
		}
	}
}

// requests counts how often this peer asked for the record of id since the last call.
func (r *fixture) requests(id ID) (n int) {
	for _, s := range r.sends {
		if w, ok := s.Msg.(MetadataRequest); ok && w.Owner == id {
			n++
		}
	}
	r.sends = nil
	return n
}

// Missing metadata is requested immediately and then with backoff, however often it is announced.
// The requests stop when its owner leaves.
func TestMetadataRequestsBackOff(t *testing.T) {
	r := newFixture(t, 3)
	id := r.subject.ID
	for _, tt := range []struct {
		lasts       time.Duration
		least, most int
	}{
		{fetchMetadataAfter / 2, 1, 1},
		{2 * time.Second, 3, 4},
		{12 * maxSyncInterval, 10, 17},
	} {
		for end := r.now + tt.lasts; r.now < end; r.wait(fetchMetadataAfter / 2) {
			r.step(MetadataVersion{Peer: id, Version: 2})
		}
		if n := r.requests(id); n < tt.least || n > tt.most {
			t.Errorf("the peer sent %d metadata requests in the next %v, want %d to %d", n, tt.lasts, tt.least, tt.most)
		}
	}
	r.step(LeaveAnnounced{Peer: id})
	r.wait(2 * maxSyncInterval)
	r.step(MetadataVersion{Peer: id, Version: 3})
	if n := r.requests(id); n > 0 || r.NeedsTick() {
		t.Errorf("after the owner left: %d requests, NeedsTick() = %v, want 0 and false", n, r.NeedsTick())
	}
}

// Metadata is first requested from the member that relayed its version. Retries use TCP, and
// alternate between the owner and other members.
func TestMetadataIsRequestedFromRelayThenOwner(t *testing.T) {
	r := newFixture(t, 5)
	rec := recOf(1)
	rec.MetaVersion = 2
	r.sends = nil
	r.step(Gossip{From: rec.ID, Records: []Record{rec}})
	if n := r.requests(rec.ID); n > 0 {
		t.Errorf("%d requests for metadata that its owner is already sending, want 0", n)
	}
	r.step(Gossip{From: recOf(2).ID, Records: []Record{rec}})
	r.step(Gossip{From: recOf(3).ID, Records: []Record{rec}})
	r.wait(1200 * time.Millisecond)
	var asked []ID
	for _, s := range r.sends {
		if w, ok := s.Msg.(MetadataRequest); ok {
			if w.MinVersion != 2 || w.OverTCP != (len(asked) > 0) {
				t.Errorf("request %d is %+v, want MinVersion 2 and OverTCP only on retries", len(asked), w)
			}
			asked = append(asked, s.To...)
		}
	}
	if len(asked) < 3 || asked[0] != recOf(2).ID || asked[1] != rec.ID || asked[2] == rec.ID {
		t.Errorf("metadata was requested from %v, want the relay %v, then the owner %v, then a non-owner", asked, recOf(2).ID, rec.ID)
	}
}

// A newcomer requests at most fetchBurst records in a tick, and the others in the next.
func TestMetadataRequestsPerTickAreLimited(t *testing.T) {
	c := New(Config{Self: recOf(0)}, time.Hour)
	c.Step(time.Hour, Table{From: recOf(1).ID, Records: tableOf(1 + fetchBurst + 10)})
	for tick, want := range []int{fetchBurst, 10} {
		got := 0
		for _, s := range c.Step(time.Hour+TickEvery, Tick{}).Sends {
			if _, ok := s.Msg.(MetadataRequest); ok {
				got++
			}
		}
		if got != want {
			t.Errorf("tick %d: the peer sent %d metadata requests, want %d", tick, got, want)
		}
	}
}

// New metadata is reported as an update, unless it is the first version and empty. The table's hash
// is the same whether or not the version was announced separately.
func TestNewMetadataIsReportedAsUpdate(t *testing.T) {
	for _, tt := range []struct {
		why    string
		bodies []string // the metadata of versions 1, 2 and so on
		want   int
	}{
		{"the first has tags", []string{"a"}, 1},
		{"the first is empty", []string{""}, 0},
		{"the tags are removed", []string{"a", ""}, 2},
	} {
		r := newFixture(t, 3)
		announced := newFixture(t, 3)
		rec := recOf(9)
		r.step(Gossip{Records: []Record{rec}})
		got := 0
		for i, body := range tt.bodies {
			rec.MetaVersion = uint64(i + 1)
			for range 2 { // the duplicate must change nothing
				got += len(r.step(Metadata{Peer: rec.ID, Version: rec.MetaVersion, Body: []byte(body)}).Changes)
			}
		}
		announced.step(Gossip{Records: []Record{rec}})
		if got != tt.want || r.Hash() != announced.Hash() {
			t.Errorf("%s: reported %d metadata updates, want %d; table hash = %x, want %x", tt.why, got, tt.want, r.Hash(), announced.Hash())
		}
	}
}

// A peer overrides forged metadata about itself by publishing its own with a higher version.
func TestPeerOverridesForgedMetadata(t *testing.T) {
	for why, tt := range map[string]struct {
		in   Input
		want uint64
	}{
		"a newer record":       {Metadata{Peer: recOf(0).ID, Version: 7}, 8},
		"another of its own":   {Metadata{Peer: recOf(0).ID, Version: 1, Body: []byte("forged")}, 2},
		"its own comes back":   {Metadata{Peer: recOf(0).ID, Version: 1}, 1},
		"an older one":         {Metadata{Peer: recOf(0).ID, Version: 0, Body: []byte("forged")}, 1},
		"a newer number":       {Gossip{Records: []Record{{ID: recOf(0).ID, Name: recOf(0).Name, Incarnation: 1, State: Alive, MetaVersion: 7}}}, 8},
		"a number with a word": {Gossip{Records: []Record{{ID: recOf(0).ID, Name: recOf(0).Name, Incarnation: 1, State: Left, MetaVersion: 7}}}, 8},
	} {
		r := newFixture(t, 3)
		out := r.step(tt.in)
		if r.self.bodyVersion != tt.want || r.self.Record.MetaVersion != tt.want {
			t.Errorf("%s: bodyVersion = %d, MetaVersion = %d, want both %d", why, r.self.bodyVersion, r.self.Record.MetaVersion, tt.want)
		}
		spread := false
		for _, s := range out.Sends {
			if m, ok := s.Msg.(MetadataOf); ok && m.Peer == r.self.ID && len(s.To) == 2 {
				spread = true
			}
		}
		if spread != (tt.want > 1) {
			t.Errorf("%s: own metadata broadcast = %v, want %v", why, spread, tt.want > 1)
		}
		if _, record := tt.in.(Metadata); record && spread != (warningsIn(out) == 1) {
			t.Errorf("%s: logs = %v, want exactly one warning logged = %v", why, out.Logs, spread)
		}
	}
}

// A peer's new metadata appears in its own view and is sent to every member.
func TestSetMetadataUpdatesViewAndBroadcasts(t *testing.T) {
	r := newFixture(t, 3)
	out := r.step(SetMetadata{Body: []byte("new"), Data: 7})
	in, _ := r.Shown(r.self.ID)
	if in.BodyVersion != 2 || string(in.Body) != "new" || in.Data != 7 {
		t.Errorf("own BodyVersion, Body, Data = %d, %q, %v, want 2, \"new\", 7", in.BodyVersion, in.Body, in.Data)
	}
	if len(out.Changes) != 1 || out.Changes[0].Kind != Updated || len(out.Sends) != 2 || len(out.Sends[0].To) != 2 {
		t.Errorf("Changes = %v, Sends = %v, want one update and two messages, the first to both other members", out.Changes, out.Sends)
	}
}

// A newcomer sends its metadata to every member as soon as it receives its first table, so that
// they do not have to request it.
func TestNewMemberSendsItsMetadataAfterFirstTableExchange(t *testing.T) {
	c := New(Config{Self: recOf(0), ForgetAfter: 72 * time.Hour, Seed: 1}, time.Hour)
	sent := func() (to int) {
		for _, s := range c.Step(time.Hour, Table{From: recOf(1).ID, Records: tableOf(3)}).Sends {
			if m, ok := s.Msg.(MetadataOf); ok && m.Peer == c.self.ID {
				to += len(s.To)
			}
		}
		return to
	}
	if got := sent(); got != 2 {
		t.Errorf("metadata was sent to %d members after the first table, want 2", got)
	}
	if got := sent(); got != 0 {
		t.Errorf("metadata was sent to %d members after the second table, want 0", got)
	}
}

// Metadata announced while its owner was failed is requested when the owner returns, and retried
// until it arrives.
func TestMetadataIsRequestedWhenFailedOwnerReturns(t *testing.T) {
	r := newFixture(t, 3)
	rec := recOf(1)
	rec.Incarnation = 1
	rec.State = Failed
	rec.Cause = Crashed
	rec.MetaVersion = 1
	r.step(Gossip{From: recOf(2).ID, Records: []Record{rec}})
	rec.MetaVersion = 2
	r.step(Gossip{From: recOf(2).ID, Records: []Record{rec}}) // a failed member cannot be asked
	rec.Incarnation = 2
	rec.State = Alive
	rec.Cause = NoCause
	r.step(Gossip{From: rec.ID, Records: []Record{rec}})
	for _, within := range []time.Duration{time.Second, time.Minute, time.Minute} {
		r.wait(within)
		if r.requests(rec.ID) == 0 {
			t.Errorf("the returned member's metadata was not requested within %v", within)
		}
	}
}

// An overlong version string still produces a readable record, and a huge ForgetAfter does not
// overflow.
func TestLongVersionStringAndHugeRetentionTimeDoNotOverflow(t *testing.T) {
	self := recOf(0)
	self.Version = strings.Repeat("v", 2*MaxVersion)
	c := New(Config{Self: self, ForgetAfter: never}, time.Hour)
	if n, err := ParseGossip(AppendRecords(nil, FrameGossip, 0, c.Table(nil))[1:]); err != nil || len(n.Records) != 1 {
		t.Errorf("ParseGossip(record with a long version) = %+v, %v, want one record", n.Records, err)
	}
	rec := recOf(1)
	rec.State = Failed
	c.Step(time.Hour, Gossip{Records: []Record{rec}})
	c.Step(2*time.Hour, Tick{})
	if got, _ := c.Lookup(rec.ID); got.State != Failed {
		t.Error("the failed member was forgotten despite a huge ForgetAfter")
	}
}
