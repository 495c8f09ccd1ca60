package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// parseRemembered parses s with parseMember and returns it as a member remembered from an earlier
// run.
func parseRemembered(t testing.TB, s string, absent time.Duration) RememberedMember {
	rec := parseMember(t, s)
	return RememberedMember{ID: rec.ID, Name: rec.Name, Addr: rec.Addr, Left: rec.State == Left, Absent: absent}
}

// Each row lists the members in the table, and whether the remembered peer "5 a 9" then counts as
// seen.
func TestSavedPeerIsMatchedByNameOrAddress(t *testing.T) {
	for _, tt := range []struct {
		why     string
		members string
		seen    bool
	}{
		{"the same start", "5 a 1 failed", true},
		{"a later start of its name", "6 a 1 failed", true},
		{"an earlier start", "4 a 1 failed", false},
		{"an earlier start that is alive", "4 a 1 alive", true},
		{"its name in another case", "6 A 1 alive", false},
		{"a later start at its address", "6 b 9 failed", true},
		{"an earlier start at its address", "4 b 9 failed", false},
		{"an earlier start at its address that is alive", "4 b 9 alive", true},
		{"its name counts whatever is at its address", "6 a 1 alive, 4 b 9 failed", true},
	} {
		r := newFixture(t, 3)
		r.step(Remembered{[]RememberedMember{parseRemembered(t, "5 a 9 alive", 0)}})
		for s := range strings.SplitSeq(tt.members, ",") {
			r.step(Gossip{Records: []Record{parseMember(t, s)}})
		}
		if unseen := r.Stats().Unseen; (len(unseen) == 0) != tt.seen {
			t.Errorf("%s: Stats().Unseen = %v, want empty = %v", tt.why, unseen, tt.seen)
		}
		if out := r.step(Tick{}); len(out.Forgotten) > 0 {
			t.Errorf("%s: Forgotten = %v, want none", tt.why, out.Forgotten)
		}
	}
}

// A remembered peer with this peer's own name is dialled, but is not reported as unseen.
func TestSavedPeerWithOwnNameIsDialledButNotReportedMissing(t *testing.T) {
	r := newLoneFixture(t)
	r.step(Remembered{[]RememberedMember{parseRemembered(t, "5 "+r.self.Name+" 9 alive", 0)}})
	got := r.contacted(time.Second)
	unseen := r.Stats().Unseen
	if got[5] == 0 || len(unseen) > 0 {
		t.Errorf("members contacted = %v, Unseen = %v, want member 5 dialled and none unseen", got, unseen)
	}
}

// A peer that starts without seeds dials each of its ten remembered members once in its first tick,
// even though they had all left the cluster.
func TestStartWithoutSeedsDialsSavedPeers(t *testing.T) {
	r := newLoneFixture(t)
	for i := 1; i <= 10; i++ {
		r.step(Remembered{[]RememberedMember{parseRemembered(t, fmt.Sprintf("%d m%d %d left", i, i, i), time.Hour)}})
	}
	if got := r.contacted(TickEvery); len(got) != 10 || total(got) != 10 {
		t.Errorf("members contacted = %v, want one dial to each of the ten members", got)
	}
}

// A remembered peer is dialled as often as a lost member.
func TestDialsToSavedPeerBackOff(t *testing.T) {
	r := newLoneFixture(t)
	r.step(Remembered{[]RememberedMember{parseRemembered(t, "5 a 9 alive", 0)}})
	if n := r.contacted(time.Minute)[5]; n < 24 || n > 40 {
		t.Errorf("the saved peer was dialled %d times in a minute, want about once every %v", n, maxReconnectWait)
	}
}

// A remembered peer's absence grows only while this peer is running. After ForgetAfter it is
// forgotten, which is reported once.
func TestOwnDowntimeDoesNotCountTowardForgettingASavedPeer(t *testing.T) {
	r := newLoneFixture(t)
	r.step(Remembered{[]RememberedMember{parseRemembered(t, "5 a 9 failed", r.cfg.ForgetAfter-time.Minute)}})
	r.wait(time.Second)
	r.now += time.Hour
	r.step(Stall{Gap: time.Hour})
	r.wait(stallWindow + time.Second)
	got := r.MembersToRemember()
	want := parseRemembered(t, "5 a 9 failed", r.cfg.ForgetAfter-58*time.Second+stallWindow/localHealthMultiplier)
	if !slices.Equal(got, []RememberedMember{want}) {
		t.Errorf("MembersToRemember() = %v, want %v", got, want)
	}
	reported := 0
	for range 70 {
		r.now += time.Second
		reported += len(r.step(Tick{}).Forgotten)
	}
	if got := r.MembersToRemember(); len(got) > 0 || reported != 1 {
		t.Errorf("after ForgetAfter: MembersToRemember() = %v with %d Forgotten reports, want no members and 1 report", got, reported)
	}
}

// For its next run, a peer remembers every other visible member and how long that member has been
// absent.
func TestVisibleMembersAreSavedForNextRunWithTheirDowntime(t *testing.T) {
	r := newLoneFixture(t)
	for _, s := range []string{"2 a 1 failed", "3 a 2 alive", "4 b 3 suspect", "5 c 4 failed", "6 d 5 left", "7 e 6 forgotten"} {
		rec := parseMember(t, s)
		rec.Age = time.Minute
		r.step(Gossip{Records: []Record{rec}})
	}
	want := []RememberedMember{
		parseRemembered(t, "3 a 2 alive", 0), parseRemembered(t, "4 b 3 suspect", 0),
		parseRemembered(t, "5 c 4 failed", time.Minute), parseRemembered(t, "6 d 5 left", time.Minute),
	}
	if got := r.MembersToRemember(); !slices.Equal(got, want) {
		t.Errorf("MembersToRemember() = %v, want %v", got, want)
	}
}
