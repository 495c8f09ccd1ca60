package core

import (
	"slices"
	"testing"
	"time"
)

// refuse simulates p's streams breaking and the next dial to p being refused.
func (r *fixture) refuse(p *memberRow) {
	r.step(StreamBroken{Peer: p.ID})
	r.step(DialDone{Peer: p.ID, Result: Refused})
}

// setNeighbours sets the state of the members on one side of this peer, nearest first: h is heard,
// q is quiet, s is quiet and suspect, r refuses connections.
func (r *fixture) setNeighbours(side int, line string) {
	for i, c := range line {
		p := r.ringMemberAt(side * (i + 1))
		r.quiet[p.ID] = c == 'q' || c == 's'
		if c == 's' {
			r.receiveOwnNews("1 suspect deaf", p.ID)
		}
	}
	r.wait(3 * silentAfter)
	for i, c := range line {
		if c == 'r' {
			r.refuse(r.ringMemberAt(side * (i + 1)))
		}
	}
}

// watching returns how the next n members on one side are watched: d if this peer dials,
// w if it waits to be dialled, a dot if not at all.
func (r *fixture) watching(side, n int) (line string) {
	for i := range n {
		switch w := r.ringMemberAt(side * (i + 1)).watch; {
		case w == nil:
			line += "."
		case w.isDialer:
			line += "d"
		default:
			line += "w"
		}
	}
	return line
}

// Peers of all versions must agree on the ring. The hash is the finalizer of MurmurHash3.
func TestRingPositionsAreStableAcrossVersions(t *testing.T) {
	for id, want := range map[ID]uint64{1: 0xb456bcfc34c2cb2c, 1<<64 - 1: 0x64b5720b4b825f21} {
		if got := ringPosition(id); got != want {
			t.Errorf("ringPosition(%#x) = %#x, want %#x", id, got, want)
		}
	}
}

// A peer dials the partners that follow it on the ring, and waits to be dialled by those that
// precede it. It dials extra partners on both sides, because they do not know that they are being
// watched.
func TestPeerDialsSuccessorsAndExtraNeighbours(t *testing.T) {
	for _, tt := range []struct{ why, line, after, before string }{
		{"three on either side", "hhhh", "ddd.", "www."},
		{"a suspect is not one of the three", "shhhh", "dddd.", "wwww."},
		{"nor is a member that refuses", "rhhhh", "dddd.", "wwww."},
		{"one more for a member that is quiet", "qhhhh", "dddd.", "wwwd."},
		{"and for both", "sqhhhh", "ddddd.", "wwwwd."},
		{"as many that answer as are quiet", "qqqqhhhhh", "dddddddd.", "wwwddddd."},
	} {
		for side, want := range map[int]string{1: tt.after, -1: tt.before} {
			r := newFixture(t, 30)
			r.setNeighbours(side, tt.line)
			if got := r.watching(side, len(want)); got != want {
				t.Errorf("%s: neighbours %s on side %d: watching() = %s, want %s", tt.why, tt.line, side, got, want)
			}
		}
	}
}

func TestExtraMemberIsUnwatchedOnceNeighbourAcceptsConnections(t *testing.T) {
	r := newFixture(t, 30)
	r.setNeighbours(1, "r")
	r.step(StreamUp{Peer: r.ringMemberAt(1).ID, Outbound: true})
	if got := r.watching(1, 4); got != "ddd." {
		t.Errorf("watched ring positions = %s, want \"ddd.\" (three dialled neighbours and no extra one)", got)
	}
}

// The normal gap between heartbeats does not make a peer watch more members or dial any of them.
func TestNormalHeartbeatGapAddsNoWatches(t *testing.T) {
	r := newFixture(t, 30)
	r.now += BeatEvery
	r.receiveOwnNews("1 left", r.ringMemberAt(15).ID)
	if got := r.watching(1, 4); got != "ddd." || len(r.dials) > 0 {
		t.Errorf("watched ring positions = %s, want \"ddd.\" (three neighbours); new dials = %v, want none", got, r.dials)
	}
}

// When an extra partner that precedes this peer on the ring becomes a regular partner, that partner
// becomes the dialler. This peer closes its outbound stream, but still probes the partner's
// address.
func TestOutboundStreamClosesWhenPredecessorBecomesRegularNeighbour(t *testing.T) {
	r := newFixture(t, 30)
	r.setNeighbours(-1, "q")
	usual := r.ringMemberAt(-4)
	next := r.ringMemberAt(4)
	left := []Record{r.ringMemberAt(-1).Record, r.ringMemberAt(1).Record}
	left[0].State = Left
	left[1].State = Left
	out := r.step(Gossip{From: recOf(1).ID, Records: left})
	if want := []Close{{Peer: left[0].ID}, {Peer: left[1].ID}, {Peer: usual.ID, OnlyOutbound: true}}; len(out.Closes) != len(want) ||
		slices.ContainsFunc(want, func(c Close) bool { return !slices.Contains(out.Closes, c) }) {
		t.Errorf("closed streams = %v, want %v", out.Closes, want)
	}
	if want := []Dial{{Peer: next.ID, Addr: next.Addr}}; !slices.Equal(out.Dials, want) {
		t.Errorf("started dials = %v, want %v", out.Dials, want)
	}
	r.dials = nil
	r.wait(verifyAddrEvery)
	if got := r.dialsTo(usual); got != "p" {
		t.Errorf("dials to the promoted neighbour = %q, want one probe", got)
	}
}

// However many neighbours are suspect, a peer looks no further than maxRingWalk for partners and
// voters.
func TestRingWalkIsBounded(t *testing.T) {
	r := newFixture(t, 200)
	for i := 1; i <= maxRingWalk+watchWidth; i++ {
		r.receiveOwnNews("1 suspect deaf", r.ringMemberAt(i).ID, r.ringMemberAt(-i).ID)
	}
	r.receiveOwnNews("1 left", r.ringMemberAt(100).ID)
	for side, want := range map[int]string{1: "d.", -1: "w."} {
		if got := r.watching(side, maxRingWalk+1)[maxRingWalk-1:]; got != want {
			t.Errorf("watching() at maxRingWalk on side %d = %s, want %s", side, got, want)
		}
	}
	if asked := r.watches.voteRecipients(nil, r.ringMemberAt(1)); !slices.Equal(asked, []*memberRow{r.self}) {
		t.Errorf("voteRecipients(successor) has %d members, want only this peer", len(asked))
	}
}

// This peer accuses its predecessor on the ring. Each row gives the state of its successors (see
// setNeighbours), and marks with t those that receive the accusation.
func TestFailureVoteIsSentToEligibleVoters(t *testing.T) {
	for _, tt := range []struct{ why, line, want string }{
		{"this peer is the first of three", "hhh", "tt."},
		{"a suspect has no vote", "shhh", ".tt."},
		{"nor has a member that refuses", "rhhh", ".tt."},
		{"one more for a member that is quiet", "hqhh", "ttt."},
		{"beyond the three only members that answer", "hqqhh", "tt.t."},
	} {
		r := newFixture(t, 30)
		r.setNeighbours(1, tt.line)
		r.sends = nil
		r.refuse(r.ringMemberAt(-1))
		got := []byte(".....")[:len(tt.line)]
		for i := range got {
			if slices.Contains(r.sends[0].To, r.ringMemberAt(i+1).ID) {
				got[i] = 't'
			}
		}
		if string(got) != tt.want {
			t.Errorf("%s: neighbours %s: recipients = %s, want %s", tt.why, tt.line, got, tt.want)
		}
	}
}

// Partners that are suspect or refuse connections have no vote. With three of six partners in that
// state, two votes are a majority.
func TestMajorityExcludesNeighboursThatCannotVote(t *testing.T) {
	for why, disable := range map[string]func(*fixture, *memberRow){
		"suspect": func(r *fixture, p *memberRow) { r.receiveOwnNews("1 suspect lossy", p.ID) },
		"refuses": (*fixture).refuse,
	} {
		r := newFixture(t, 7)
		r.now += time.Second
		for i := 1; i <= 3; i++ {
			disable(r, r.table.rows[recOf(i).ID])
		}
		r.votes("r...r.")
		if r.subject.State != Failed {
			t.Errorf("%s: member state = %v, want failed immediately", why, r.subject.State)
		}
	}
}
