package core

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// contacted ticks for d and counts the table exchanges started with each member.
func (r *fixture) contacted(d time.Duration) map[ID]int {
	n := map[ID]int{}
	for end := r.now + d; r.now < end; {
		r.now += TickEvery
		var links []Link
		for _, p := range r.watches.partners {
			l := Link{Peer: p.ID, Outbound: true}
			if !r.quiet[p.ID] {
				l.LastHeard = r.now
			}
			links = append(links, l)
		}
		for _, c := range r.step(Tick{Links: links}).PushPulls {
			n[c.Peer]++
		}
	}
	return n
}

// total adds up what contacted returns.
func total(contacts map[ID]int) (sum int) {
	for _, n := range contacts {
		sum += n
	}
	return sum
}

// failedRecs returns the records of n failed instances that no fixture knows.
func failedRecs(n int) (recs []Record) {
	for i := range n {
		rec := recOf(100 + i)
		rec.State = Failed
		recs = append(recs, rec)
	}
	return recs
}

// After a move, pings cannot reveal whose table differs, so the peer tries a table exchange with
// each partner until one responds.
func TestTableExchangeAfterAddressChangeIsRetriedUntilSuccess(t *testing.T) {
	r := newFixture(t, 7)
	if got := r.contacted(time.Second); len(got) > 0 {
		t.Errorf("members contacted before the address change = %v, want none", got)
	}
	r.step(Move{ID: r.self.ID + 1<<40, Addr: recOf(99).Addr})
	if got := r.contacted(time.Second + 2*TickEvery); len(got) != 3 || total(got) != 3 {
		t.Errorf("members contacted after the address change = %v, want three neighbours once each", got)
	}
	r.step(Table{From: r.subject.ID})
	if got := r.contacted(5 * time.Second); len(got) > 0 {
		t.Errorf("members contacted after a table exchange = %v, want none", got)
	}
}

// After a move, table exchanges back off and skip silent partners.
func TestTableExchangeRetriesAfterAddressChangeBackOff(t *testing.T) {
	r := newFixture(t, 7)
	r.step(Move{ID: r.self.ID + 1<<40, Addr: recOf(99).Addr})
	silent := r.watches.partners[0].ID
	r.quiet[silent] = true
	if got := r.contacted(10 * time.Second); total(got) < 6 || total(got) > 10 || got[silent] > 0 {
		t.Errorf("members contacted in 10 s = %v, want about 8 and none with the silent member %d", got, silent)
	}
}

// Each row gives the known members, and which of them the peer tries to reconnect to.
func TestReconnectDialsFailedMembersButNotThoseThatLeft(t *testing.T) {
	for _, tt := range []struct {
		why     string
		members []string
		do      func(r *fixture)
		want    []ID
	}{
		{"nobody is lost", []string{"5 a 1 alive"}, nil, nil},
		{"a failed member", []string{"5 a 1 failed"}, nil, []ID{5}},
		{"a suspect that SWIM holds dead", []string{"5 a 1 suspect"}, func(r *fixture) { r.table.rows[5].DampingLevel = 1; r.step(SwimStatus{Peer: 5, Dead: true}) }, []ID{5}},
		{"a suspect alone is not", []string{"5 a 1 suspect"}, nil, nil},
		{"nor one that left", []string{"5 a 1 left"}, nil, nil},
		{"one that was forgotten", []string{"5 a 1 forgotten"}, nil, []ID{5}},
		{"nor one whose address another has", []string{"5 a 1 alive", "6 b 1 failed prev 5"}, func(r *fixture) {
			r.table.edit(r.table.rows[5], func() {
				r.table.rows[5].State = Alive
				r.table.rows[5].Incarnation = 2
				r.table.rows[5].Prev = 6
			})
		}, nil},
		{"nobody, when this peer has left", []string{"5 a 1 failed"}, func(r *fixture) { r.step(Leave{}) }, nil},
		{"all that may return, when this peer is cut off", []string{"5 a 1 left", "6 b 2 replaced"}, func(r *fixture) {
			for _, p := range r.watches.partners {
				r.quiet[p.ID] = true
				p.watch.lastHeard = 0
				p.watch.startedAt = 0
			}
		}, []ID{recOf(1).ID, recOf(2).ID}},
		{"nor one that SWIM alone knows: it may be of another cluster", nil, func(r *fixture) { r.step(SwimStatus{Peer: 5}) }, nil},
		{"one of an earlier run", nil, func(r *fixture) {
			r.step(Remembered{[]RememberedMember{{ID: 5, Name: "a", Addr: recOf(9).Addr}}})
		}, []ID{5}},
		{"not one that left then", nil, func(r *fixture) {
			r.step(Remembered{[]RememberedMember{{ID: 5, Name: "a", Addr: recOf(9).Addr, Left: true}}})
		}, nil},
		{"nor one at this peer's own address", nil, func(r *fixture) {
			r.step(Remembered{[]RememberedMember{{ID: 5, Name: "a", Addr: r.self.Addr}}})
		}, nil},
		{"nor one that is in the table by now", []string{"6 a 2 alive"}, func(r *fixture) {
			r.step(Remembered{[]RememberedMember{{ID: 5, Name: "a", Addr: recOf(9).Addr}}})
		}, nil},
		{"nor one absent for too long", nil, func(r *fixture) {
			r.step(Remembered{[]RememberedMember{{ID: 5, Name: "a", Addr: recOf(9).Addr, Absent: 72*time.Hour + 1}}})
		}, nil},
	} {
		t.Run(tt.why, func(t *testing.T) {
			r := newFixture(t, 3)
			var recs []Record
			for _, s := range tt.members {
				recs = append(recs, parseMember(t, s))
			}
			r.step(Gossip{Records: recs})
			for id, row := range r.table.rows { // the watches on new members have just started
				if row.watch != nil && id < 100 {
					row.watch.startedAt = never / 2
					if row.State == Suspect { // the other partners hear it
						row.watch.startedAt = 0
					}
				}
			}
			if tt.do != nil {
				tt.do(r)
			}
			var got []ID
			for id := range r.contacted(2 * time.Second) {
				got = append(got, id)
			}
			slices.Sort(got)
			if !slices.Equal(got, tt.want) {
				t.Errorf("reconnect targets = %v, want %v", got, tt.want)
			}
		})
	}
}

// All lost members share one rate limit for reconnection, and each is dialled eventually. A single
// lost member is dialled about every maxReconnectWait.
func TestReconnectDialsAreRateLimited(t *testing.T) {
	r := newFixture(t, 3)
	recs := failedRecs(150)
	r.step(Gossip{Records: recs})
	got := r.contacted(180 * time.Second)
	n := total(got)
	most := reconnectBurst + int(180*time.Second/reconnectEvery) + 1
	if n > most || n < most-2 {
		t.Errorf("the peer made %d reconnect dials in 180 s, want about %d", n, most)
	}
	if len(got) != 150 {
		t.Errorf("%d of 150 lost members were dialled, want all", len(got))
	}

	// Recently heard members, such as those behind a new partition, have priority.
	for _, rec := range recs[70:72] {
		r.table.rows[rec.ID].lastSeen = r.now
	}
	got = r.contacted(10 * time.Second)
	for _, rec := range recs[70:72] {
		if n := got[rec.ID]; n < 3 {
			t.Errorf("a recently heard member among 150 lost ones was dialled %d times in 10 s, want at least 3", n)
		}
	}

	r = newFixture(t, 3)
	r.step(Gossip{Records: recs[:1]})
	if n := r.contacted(time.Second)[recs[0].ID]; n < 2 {
		t.Errorf("a single lost member was dialled %d times in the first second, want at least 2", n)
	}
	if n := r.contacted(time.Minute)[recs[0].ID]; n < 24 || n > 40 {
		t.Errorf("a single lost member was dialled %d times in a minute, want once every %v", n, maxReconnectWait)
	}
}

// If SWIM considers a partner dead although it is heard, the peer exchanges tables with it.
// Reconnecting to lost members does not starve those exchanges.
func TestReconnectsDoNotStarveSyncWithNeighbourWronglyReportedDead(t *testing.T) {
	for phase := range 5 { // vary the timing relative to the token bucket's refills
		r := newFixture(t, 3)
		r.step(Gossip{Records: failedRecs(50)})
		r.contacted(time.Second + time.Duration(phase)*TickEvery)
		r.step(SwimStatus{Peer: r.subject.ID, Dead: true})
		got := r.contacted(10 * voteRequestRetryEvery)
		n := got[r.subject.ID]
		most := int(10*voteRequestRetryEvery/reconnectEvery) + 11
		if n < 5 || total(got) > most {
			t.Errorf("phase %d: %d exchanges with the neighbour and %d in total, want at least 5 and at most %d", phase, n, total(got), most)
		}
	}
}

// A peer never dials its own address, even when it is cut off.
func TestOwnAddressIsNotDialled(t *testing.T) {
	r := newFixture(t, 3)
	rec := parseMember(t, "5 a 1 forgotten")
	rec.Addr = r.self.Addr
	r.step(Gossip{Records: []Record{rec}})
	r.hearOnly()
	if got := r.contacted(5 * time.Second); !r.Stats().CutOff || got[5] > 0 || got[r.self.ID] > 0 {
		t.Errorf("contacted members = %v, want none at this peer's own address; CutOff = %v, want true", got, r.Stats().CutOff)
	}
}

// A forgotten member is dialled only rarely. Receiving its table shows that it is back, and resets
// the backoff.
func TestForgottenMembersAreDialledRarely(t *testing.T) {
	r := newFixture(t, 3)
	r.step(Gossip{Records: []Record{parseMember(t, "5 a 1 forgotten")}})
	r.contacted(2 * forgottenReconnectWait)
	if n := r.contacted(5 * forgottenReconnectWait)[5]; n < 4 || n > 7 {
		t.Errorf("the forgotten member was dialled %d times in %v, want about 5", n, 5*forgottenReconnectWait)
	}
	r.step(Table{From: 5})
	if n := r.contacted(time.Second)[5]; n < 2 {
		t.Errorf("the member was dialled %d times in the second after it sent a table, want at least 2", n)
	}
}

// Remembered peers that never return do not use up the dial budget: each of them is dialled, and a
// newly lost member is still dialled often.
func TestSavedPeersShareTheDialBudget(t *testing.T) {
	r := newFixture(t, 3)
	var peers []RememberedMember
	for i := range 40 {
		peers = append(peers, RememberedMember{ID: ID(5000 + i), Name: fmt.Sprint("m", i), Addr: recOf(600 + i).Addr})
	}
	r.step(Remembered{peers})
	lost := recOf(100)
	lost.State = Failed
	r.step(Gossip{Records: []Record{lost}})
	got := r.contacted(time.Minute)
	if len(got) != 41 {
		t.Errorf("%d of 41 members were dialled in a minute, want all", len(got))
	}
	if n := got[lost.ID]; n < 20 {
		t.Errorf("the lost member was dialled %d times in a minute, want at least 20", n)
	}
}

// Tables that differ for a second are exchanged, with backoff while they keep differing. Equal
// tables are not exchanged.
func TestTablesAreExchangedWhenHashesDiffer(t *testing.T) {
	r := newFixture(t, 3)
	id := recOf(1).ID
	exchanges := func(hash uint64, d time.Duration) (n int) {
		for end := r.now + d; r.now < end; {
			r.now += TickEvery
			n += len(r.step(Ack{Peer: id, Hash: hash}).PushPulls)
		}
		return n
	}
	if n := exchanges(r.Hash(), time.Minute); n != 0 {
		t.Errorf("%d exchanges of equal tables, want 0", n)
	}
	if n := exchanges(1, minSyncInterval); n != 0 {
		t.Errorf("%d exchanges before the tables had differed for %v, want 0", n, minSyncInterval)
	}
	if n := exchanges(1, 2*TickEvery); n != 1 {
		t.Errorf("got %d table exchanges, want 1", n)
	}
	if n := exchanges(1, 10*time.Minute); n < 90 || n > 150 {
		t.Errorf("got %d table exchanges in ten minutes, want about one every %v", n, maxSyncInterval)
	}
	exchanges(r.Hash(), TickEvery)
	if n := exchanges(1, 2*minSyncInterval); n == 0 {
		t.Error("no exchange within 2*minSyncInterval, want a matching hash to reset the backoff")
	}
}

// Repeated votes on an unknown member cause only one exchange, even if another member reports a
// matching hash in between.
func TestMatchingHashDoesNotResetTableExchangeRateLimit(t *testing.T) {
	r := newFixture(t, 3)
	n := 0
	for range 3 {
		n += len(r.step(VoteReceived{Vote{About: 77, From: recOf(1).ID, Incarnation: 1, Evidence: Silent}}).PushPulls)
		r.step(Ack{Peer: recOf(2).ID, Hash: r.Hash()})
	}
	if n != 1 {
		t.Errorf("got %d table exchanges at one instant, want 1", n)
	}
}

// The hash depends on a table's contents, not on the order of the updates.
func TestHashDependsOnlyOnTableContents(t *testing.T) {
	hash := func(recs ...string) uint64 {
		r := newFixture(t, 3)
		for _, s := range recs {
			r.step(Gossip{Records: []Record{parseMember(t, s)}})
		}
		return r.Hash()
	}
	if hash("5 a 1 alive", "6 b 2 failed") != hash("6 b 2 failed", "5 a 1 alive") {
		t.Error("Hash() depends on the order of the updates")
	}
	if hash("5 a 1 alive", "5 a 1 suspect") != hash("5 a 1 suspect") {
		t.Error("Hash() depends on a member's earlier state")
	}
	if hash("5 a 1 alive") == hash("5 a 1 suspect") || hash() == hash("5 a 1 alive") {
		t.Error("Hash() is the same for different tables")
	}
	// After all kinds of updates, the incremental hash still equals the sum of the row checksums.
	r := newFixture(t, 7)
	r.votes("rrrr..")
	r.receiveClaim("1 suspect mute")
	r.step(Metadata{Peer: recOf(1).ID, Version: 9})
	r.step(Table{From: recOf(1).ID, Records: []Record{parseMember(t, "5 a 1 left")}})
	r.now += 100 * time.Hour
	r.tickNow()
	var sum uint64
	for _, row := range r.table.byID {
		sum += row.checksum()
	}
	if r.Hash() != sum {
		t.Error("Hash() differs from the sum of the row checksums")
	}
}

// checkIndexes verifies that the table's counters and indexes match its rows.
func checkIndexes(t testing.TB, c *Core) {
	t.Helper()
	gone := 0
	names := 0
	addrs := 0
	successorCount := 0
	var ring, missing []ID
	if len(c.table.dirty) > 0 {
		t.Errorf("%d rows are still dirty after a Step, want 0", len(c.table.dirty))
	}
	for i, r := range c.table.byID {
		unsorted := i > 0 && c.table.byID[i-1].ID >= r.ID
		if c.table.rows[r.ID] != r || unsorted {
			t.Errorf("row %d is unsorted in byID or missing from rows", r.ID)
		}
		if r.State.gone() {
			gone++
		}
		if r.State.missing() {
			missing = append(missing, r.ID)
		}
		if r.State.onRing() {
			ring = append(ring, r.ID)
		}
		if r.Prev != 0 {
			successorCount++
		}
	}
	for _, r := range c.table.byName {
		for ; r != nil; r = r.nextByName {
			names++
		}
	}
	for a, r := range c.table.byAddr {
		for ; r != nil; r = r.nextByAddr {
			addrs++
			if r.Addr != a {
				t.Errorf("row %d is indexed under the wrong address", r.ID)
			}
		}
	}
	for _, h := range c.table.successors {
		successorCount -= len(h)
	}
	ids := func(rows []*memberRow) (out []ID) {
		for _, r := range rows {
			out = append(out, r.ID)
		}
		slices.Sort(out)
		return out
	}
	n := len(c.table.rows)
	if gone != c.table.numGone || names != n || addrs != n || successorCount != 0 || len(c.table.byID) != n {
		t.Errorf("the indexes disagree with the %d rows: %d departed and numGone = %d, %d by name, %d by address, %d successors missing", n, gone, c.table.numGone, names, addrs, successorCount)
	}
	if !slices.Equal(ids(c.table.ring), ring) || !slices.Equal(ids(c.table.missing), missing) {
		t.Errorf("table.ring = %v, want %v; table.missing = %v, want %v", ids(c.table.ring), ring, ids(c.table.missing), missing)
	}
}

func TestIndexesStayConsistentWithRows(t *testing.T) {
	r := newFixture(t, 5)
	g := rng(7)
	states := []State{Alive, Suspect, Failed, Left, Forgotten, Replaced}
	for i := range 5_000 {
		rec := recOf(100 + int(g.next()%60))
		rec.Name = fmt.Sprint("n", g.next()%20)
		rec.Addr = recOf(500 + int(g.next()%20)).Addr
		rec.Prev = recOf(100 + int(g.next()%60)).ID
		rec.Incarnation = 1 + g.next()%3 + uint64(i/500)
		rec.State = states[g.next()%6]
		r.step(Gossip{Records: []Record{rec}})
		if i%100 == 0 {
			r.now += 10 * time.Minute
			r.tickNow()
			checkIndexes(t, r.Core)
		}
	}
	for range 2 { // the first pass marks failed members as forgotten, and the second drops them
		r.now += 100 * time.Hour
		r.tickNow()
		checkIndexes(t, r.Core)
	}
	if r.table.numGone != 0 {
		t.Errorf("%d departed members remain after their retention, want 0", r.table.numGone)
	}
}

// A peer behind NAT gets acks only from members behind the same NAT. It exchanges tables with the
// remaining members, to learn how they see it.
func TestTablesAreExchangedWithMembersThatNeverAck(t *testing.T) {
	r := newFixture(t, 4)
	r.antiEntropy.nextFallbackAt = 0
	got := map[ID]int{}
	for range 12 {
		r.step(Ack{Peer: r.subject.ID, Hash: r.Hash()})
		for id, n := range r.contacted(5 * time.Second) {
			got[id] += n
		}
	}
	if n := len(got); n == 0 || got[r.subject.ID] > 0 {
		t.Errorf("table exchanges by member = %v, want at least one, and none with member %v", got, r.subject.ID)
	}
}

// When UDP is blocked and no ping is acknowledged, tables are still exchanged periodically.
func TestTablesAreExchangedWhenUDPIsBlocked(t *testing.T) {
	r := newFixture(t, 20)
	r.antiEntropy.lastAckAt = r.now
	r.antiEntropy.nextFallbackAt = 0
	if got := r.contacted(udpBlockedAfter); len(got) != 0 {
		t.Errorf("exchanges before udpBlockedAfter = %v, want none", got)
	}
	if n := total(r.contacted(time.Second)); n != 1 {
		t.Errorf("got %d table exchanges after %v, want 1", n, udpBlockedAfter)
	}
	if got := r.contacted(2 * time.Minute); len(got) < 3 || len(got) > 5 || total(got) != len(got) {
		t.Errorf("exchanges in two minutes = %v, want one every %v, each with a different neighbour", got, fallbackSyncEvery)
	}
}

// No tables are exchanged while all partners acknowledge pings and report a matching hash.
func TestNoTablesAreExchangedWhileAcksMatch(t *testing.T) {
	r := newFixture(t, 3)
	r.antiEntropy.nextFallbackAt = 0
	for i := range 30 {
		r.step(Ack{Peer: recOf(1 + i%2).ID, Hash: r.Hash()})
		if got := r.contacted(2 * time.Second); len(got) > 0 {
			t.Fatalf("table exchanges after %d pings = %v, want none", i+1, got)
		}
	}
}

// An ack is a sign of life from its sender, partner or not, and relays other members' heartbeats.
func TestPingAckCarriesHeartbeats(t *testing.T) {
	r := newFixture(t, 20)
	r.wait(5 * time.Second)
	sender := r.ringMemberAt(8).ID
	other := r.ringMemberAt(9).ID
	out := r.step(Ack{Peer: sender, Hash: r.Hash(), Beats: []Beat{{sender, 5, time.Second}, {other, 7, 2 * time.Second}}})
	if !slices.Contains(out.Heard, Beat{sender, 5, r.now}) || !slices.Contains(out.Heard, Beat{other, 7, r.now - 2*time.Second}) {
		t.Errorf("Output.Heard = %v at %v, want member %d seen now and member %d two seconds ago", out.Heard, r.now, sender, other)
	}
	if got := r.AppendAckBeats(nil, r.now); !slices.Contains(got, Beat{sender, 5, 0}) {
		t.Errorf("AppendAckBeats() = %v, want member %d with age 0", got, sender)
	}
}

// Stats lists a remembered member as unseen until it reappears or is forgotten.
func TestStatsListSavedMembersThatHaveNotReappeared(t *testing.T) {
	r := newFixture(t, 3)
	r.step(Remembered{[]RememberedMember{{ID: 5, Name: "a", Addr: recOf(9).Addr}, {ID: 7, Name: "b", Addr: recOf(8).Addr}}})
	r.step(Gossip{Records: []Record{parseMember(t, "8 b 2 alive")}})
	r.wait(TickEvery)
	if got := r.Stats().Unseen; len(got) != 1 || got[0].Name != "a" {
		t.Errorf("Stats().Unseen = %v, want only member \"a\"", got)
	}
	if known, gone := r.Departed("a"); !known || !gone {
		t.Error("Departed(\"a\") does not report the saved member as both known and departed")
	}
	if known, _ := r.Departed("c"); known {
		t.Error("Departed(c) reports an unknown name as known")
	}
	out := r.step(Forget{Name: "a"})
	if got := r.Stats().Unseen; len(got) != 0 || len(out.Forgotten) != 1 {
		t.Errorf("after Forget: Unseen = %v, want no members; Forgotten = %v, want one member", got, out.Forgotten)
	}
}

// A remembered member is forgotten by name, even if the gossip refers to an earlier instance.
func TestSavedMemberIsForgottenByName(t *testing.T) {
	r := newFixture(t, 3)
	r.step(Remembered{[]RememberedMember{{ID: 5, Name: "a", Addr: recOf(9).Addr}, {ID: 7, Name: "b", Addr: recOf(8).Addr}}})
	r.step(Gossip{Records: []Record{parseMember(t, "4 a 2 forgotten")}})
	if got := r.Stats().Unseen; len(got) != 1 || got[0].Name != "b" {
		t.Errorf("Stats().Unseen = %v, want only member \"b\"", got)
	}
	if out := r.step(Tick{}); len(out.Forgotten) != 1 || out.Forgotten[0].Name != "a" {
		t.Errorf("Forgotten = %v, want only member \"a\"", out.Forgotten)
	}
}

// Members of a large cluster share the work of reconnecting, so their first dials must be spread
// over all lost members.
func TestMembersReconnectInDifferentOrders(t *testing.T) {
	first := map[ID]bool{}
	for member := range 60 {
		r := newFixture(t, 20)
		for range member { // give each member a different random sequence
			r.rng.next()
		}
		r.step(Gossip{Records: failedRecs(7)})
		var lost []ID
		for end := r.now + time.Minute; len(lost) == 0 && r.now < end; {
			for id := range r.contacted(TickEvery) {
				if r.table.rows[id].State == Failed {
					lost = append(lost, id)
				}
			}
		}
		if len(lost) == 1 {
			first[lost[0]] = true
		}
	}
	if len(first) != 7 {
		t.Errorf("the first dials of 60 members reached %d of the 7 lost members, want all 7", len(first))
	}
}

// Each row gives the table found at the address of the lost member a, and whether it belongs to
// this cluster. Member b is also lost, c is alive, and d is remembered from an earlier run.
func TestOwnAndForeignClustersAreToldApartByTheirMemberTables(t *testing.T) {
	for _, tt := range []struct {
		why     string
		members []string
		age     time.Duration
		want    bool
	}{
		{"an empty table", nil, 0, false},
		{"a known instance", []string{"20 x 1 alive", "6 b 2 alive"}, 0, true},
		{"a alone", []string{"20 a 1 alive"}, 0, true},
		{"a new name alone", []string{"20 x 1 alive"}, time.Second, false},
		{"b alone", []string{"20 b 1 alive"}, time.Second, true},
		{"b alone, before it can have joined its seeds", []string{"20 b 1 alive"}, 0, false},
		{"only missing names", []string{"20 a 1 alive", "21 b 2 alive", "22 d 4 alive"}, time.Second, true},
		{"missing names that ran before they were lost", []string{"20 a 1 alive", "21 b 2 alive"}, time.Hour, false},
		{"a beside a new name", []string{"20 a 1 alive", "21 x 2 alive"}, time.Second, false},
		{"a beside a name that is alive here", []string{"20 a 1 alive", "21 c 2 alive"}, time.Second, false},
	} {
		r := newFixture(t, 3)
		r.step(Remembered{[]RememberedMember{parseRemembered(t, "8 d 9 alive", 0)}})
		r.step(Gossip{Records: []Record{parseMember(t, "5 a 1 failed"), parseMember(t, "6 b 2 failed"), parseMember(t, "7 c 3 alive")}})
		var recs []Record
		for _, s := range tt.members {
			rec := parseMember(t, s)
			rec.Age = tt.age
			recs = append(recs, rec)
		}
		if got := r.IsSameCluster("a", recs); got != tt.want {
			t.Errorf("%s: IsSameCluster() = %v, want %v", tt.why, got, tt.want)
		}
	}
}

// The reconnection rate grows with the number of failed members, but drops again after a mass
// failure. Each of 40 members makes a fortieth of the dials.
func TestReconnectRateGrowsExceptInMassFailure(t *testing.T) {
	for _, tt := range []struct{ failed, searches int }{{1, 1}, {4, 4}, {12, maxReconnectRate}, {20, 1}} {
		r := newFixture(t, 40)
		r.step(Gossip{Records: failedRecs(tt.failed)})
		got := 0
		for id, n := range r.contacted(50 * 40 * reconnectEvery) {
			if r.table.rows[id].State == Failed {
				got += n
			}
		}
		if want := 50 * tt.searches; got < want*7/10 || got > want*13/10 {
			t.Errorf("with %d failed members: got %d reconnect dials, want about %d", tt.failed, got, want)
		}
	}
}
