package core

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

// newStartedFixture returns a fixture whose clock is near zero, like that of a new process.
func newStartedFixture(t testing.TB, members int) *fixture {
	const now = time.Millisecond
	r := &fixture{Core: New(Config{Self: recOf(0), ForgetAfter: time.Hour, Seed: 1}, now), t: t, now: now, quiet: map[ID]bool{}}
	r.step(Table{From: recOf(1).ID, Records: tableOf(members)})
	for _, p := range r.watches.partners {
		r.step(Metadata{Peer: p.ID, Version: 1})
		r.step(StreamUp{Peer: p.ID, Outbound: true})
	}
	return r
}

// playOutage applies a sequence of events to this peer, one per word:
//
//	21s            21 seconds pass
//	out            it is told that it is overdue
//	unreachable    it is told that nobody can dial it
//	failed, left   it is told that it has failed, or left
//	-1, +1         member 1 crashes, or is back
//	bye=1          member 1 leaves
//	:ssh           the first partners vote on it
//	ask            a partner without an opinion asks for votes on it
//	dialled        a partner opens a stream to it
//	miss=3, deaf   from now on it does not hear three partners, or any
//	hear           from now on it hears all
//	lossy=4,10s    the links to four partners are delayed for ten seconds
//	stall          its process did not run for a second
//	paused         the same, and that second passes
//	leave          it leaves
func (r *fixture) playOutage(script string) {
	r.t.Helper()
	verdicts := map[string]string{"out": "suspect overdue", "unreachable": "suspect unreachable", "failed": "failed crashed", "left": "left"}
	for word := range strings.FieldsSeq(script) {
		verb, arg, _ := strings.Cut(word, "=")
		arg, lasts, _ := strings.Cut(arg, ",")
		n, _ := strconv.Atoi(arg)
		switch d, err := time.ParseDuration(word); {
		case err == nil:
			r.wait(d)
		case verdicts[word] != "":
			r.receiveClaim(fmt.Sprint(r.self.Incarnation, " ", verdicts[word]))
		case word[0] == '-' || word[0] == '+':
			rec := r.table.export(r.table.rows[recOf(int(word[1]-'0')).ID])
			rec.State = Failed
			rec.Cause = Crashed
			rec.Age = 0
			if word[0] == '+' {
				rec.Incarnation = rec.Incarnation + 1
				rec.State = Alive
				rec.Cause = NoCause
			}
			r.step(Gossip{Records: []Record{rec}})
		case verb == "bye":
			r.step(LeaveAnnounced{Peer: recOf(n).ID})
		case word[0] == ':':
			r.accuse(word[1:])
		case word == "ask":
			r.seq++
			r.step(VoteReceived{Vote{About: r.self.ID, From: recOf(1).ID, Incarnation: r.self.Incarnation, Seq: r.seq, WantsReply: true}})
		case word == "dialled":
			r.step(StreamUp{Peer: recOf(1).ID})
		case verb == "miss" || word == "deaf":
			for i := 1; i < len(r.table.byID) && (i <= n || word == "deaf"); i++ {
				r.quiet[recOf(i).ID] = true
			}
		case word == "hear":
			clear(r.quiet)
		case verb == "lossy":
			d, _ := time.ParseDuration(lasts)
			r.delayHeartbeats(n, d)
		case word == "stall":
			r.step(Stall{Gap: time.Second})
		case word == "paused":
			r.now += time.Second
			r.step(Stall{Gap: time.Second})
		case word == "leave":
			r.step(Leave{})
		default:
			r.t.Fatalf("unknown script word %q", word)
		}
	}
}

// delayHeartbeats delays the heartbeats to and from the first n partners for d. Quiet partners send none.
func (r *fixture) delayHeartbeats(n int, d time.Duration) {
	for end := r.now + d; r.now < end; {
		r.now += TickEvery
		var links []Link
		for i, p := range r.watches.partners {
			if r.quiet[p.ID] {
				continue
			}
			l := Link{Peer: p.ID, LastHeard: r.now, Outbound: p.watch.isDialer}
			if i < n {
				l.EchoWait = echoDelayedAfter + 1
				l.LastHeard = r.now - BeatEvery - echoDelayedAfter - 1
			}
			links = append(links, l)
		}
		r.step(Tick{Links: links})
	}
}

// An outage counts as a relapse unless the network was at fault. Each row gives a sequence of
// events, and how much longer this peer must then stay healthy before it returns.
func TestRepeatOutageTriggersFlapDampingUnlessNetworkFailed(t *testing.T) {
	const free = 0
	for _, tt := range []struct {
		why     string
		members int
		script  string
		want    time.Duration
	}{
		{"it alone is out", 7, "out 21s out", minDamping},
		{"one other is out", 7, "out 21s -1 out", minDamping},
		{"one is a third of the ring, but not many", 4, "out 21s -1 out", minDamping},
		{"two are less than a third", 10, "out 21s -1 -2 out", minDamping},
		{"a third is out", 10, "out 21s -1 -2 -3 out", free},
		{"but not at the same time", 7, "out 21s -1 4s -2 out", minDamping},
		{"or long ago", 7, "out 21s -1 -2 21s out", minDamping},
		{"a third left", 7, "out 21s bye=1 bye=2 out", minDamping},
		{"two members cannot tell whose link broke", 2, "out 21s out", free},
		{"three can", 3, "out 21s out", minDamping},

		{"an excused outage does not count later", 7, "-1 -2 out 21s out", free},
		{"nor does it excuse an earlier one", 7, "out 21s -1 -2 out -3 21s out", minDamping},
		{"a break that shows during the outage ends it", 7, "out 21s out -1 -2 1s", free},
		{"and excuses only that one", 7, "out 21s out -1 -2 21s out", minDamping},
		{"a break that shows soon after the return", 7, "out 6s -1 -2 21s out", free},
		{"long after", 7, "out 21s -1 -2 21s out", minDamping},
		{"long after, and after an accusation without effect", 7, "out 21s :s 1s -1 -2 21s out", minDamping},

		{"it returned while the network was broken", 7, "out 21s -1 -2 out 10s out", minDamping},
		{"and learns of the break only then", 7, "out 1s out -1 -2 1s", minDamping - time.Second},
		{"it stayed in rotation until another break", 7, "out 21s -1 -2 out 21s -3 -4 out", free},
		{"it was cut off after its return", 7, "out 21s -1 -2 out deaf 3s hear 1s", free},
		{"all were back before the next break", 7, "out 21s -1 -2 out +1 +2 10s -1 -2 1s out", free},
		{"only for a moment", 7, "out 21s -1 -2 out +1 +2 1s out", minDamping},

		{"most others were out too, one by one", 7, "out 21s out +1 4s +2 4s +3 4s +4 1s", free},
		{"only half of them", 7, "out 21s out +1 4s +2 4s +3 5s", minDamping - 13*time.Second},
		{"most, but long ago", 7, "+1 +2 +3 +4 21s out 21s out 5s", minDamping - 5*time.Second},
		{"shared trouble does not count later", 7, "out 21s out +1 4s +2 4s +3 4s +4 31s out", free},

		{"a worse verdict belongs to the same outage", 7, "out out miss=3 301s failed", minDamping},
		{"so does a trouble that it notices", 7, "out out miss=3 301s deaf 2s", minDamping},
		{"a damped member is better than none", 3, "out out -1 -2 1s", free},
		{"but another one is better still", 3, "out out -1 1s", minDamping - time.Second},
		{"a time with lost packets is not a healthy one", 7, "out 21s lossy=4,1m", minDamping},
		{"a trouble right after a return is the same outage", 7, "out :rrrr 5s :hhhh 2s", free},
		{"so is one that kept the return from getting out", 7, "deaf 1s out 4s hear 2s", free},
		{"even with one broken link", 7, "deaf 1s out :s 4s hear :h 2s", free},
		{"but not if partners saw the return, and then silence", 7, "out :ssss 4s :hhhh 2s", minDamping - 2*time.Second},
		{"nor if it then hears only some partners", 7, "deaf 1s out 4s hear miss=3 2s hear 2s", minDamping - 2*time.Second},
		{"unless their streams only take a moment to open", 7, "deaf 1s out 4s hear miss=3 1s hear 2s", free},
		{"or a stall delays them", 7, "deaf 1s out 4s hear miss=3 1s paused 0.2s hear 4s", free},
		{"one sign of life does not end it", 7, "deaf 0.1s out 4s hear 1s", silentAfter - time.Second},
		{"nor if it ends and comes back", 7, "out :rrrr 5s :hhhh 0.2s :rrrr 2s :hhhh 2s", minDamping - 2*time.Second},
		{"an accusation that is withdrawn at once restarts the wait", 7, "out out 10s :s :h 1s", minDamping - time.Second},
	} {
		r := newStartedFixture(t, tt.members)
		r.playOutage(tt.script)
		if got := r.Stats().DampingRemaining; got != tt.want || (r.self.State == Alive) != (got == free) {
			t.Errorf("%s: own state = %v with %v of flap damping left, want %v left, and the state alive only if none is left", tt.why, r.self.State, got, tt.want)
		}
	}
}

// Each row gives a sequence of events and this peer's resulting record. The record is sent to all
// members, and Stats reports its cause.
func TestOwnRecordReflectsLocalHealth(t *testing.T) {
	for _, tt := range []struct {
		why     string
		members int
		script  string
		want    string
	}{
		{"all is well", 7, "30s", "1 alive"},

		{"most do not hear it", 7, ":ssss 1.1s", "1 suspect mute"},
		{"not for long enough", 7, ":ssss 0.9s", "1 alive"},
		{"nor without a pause", 7, ":ssss 0.9s :hhhh 0.1s :ssss 0.9s", "1 alive"},
		{"half do not hear it", 7, ":sss 3s", "1 alive"},
		{"a return ends the accusations", 7, ":ssss out 2s", "2 alive"},
		{"it hears only half itself", 7, "miss=3 2s :ssssss 2s", "1 alive"},
		{"both of its partners do not hear it", 3, ":ss 2s", "1 suspect mute"},
		{"its only partner may be deaf", 2, ":s 2s", "1 alive"},
		{"one that cannot dial it hears it", 7, ":nsss 2s", "1 alive"},
		{"one good tick does not end a trouble", 7, ":ssss 2s :hhhh 50ms", "1 suspect mute"},
		{"two do", 7, ":ssss 2s :hhhh 100ms", "2 alive"},
		{"if they come in a row", 7, ":ssss 2s :n 50ms :s 50ms :n 50ms", "1 suspect mute"},

		{"most of its links are held up", 7, "lossy=4,10s", "1 suspect lossy"},
		{"for a moment", 7, "lossy=4,4s", "1 alive"},
		{"half of them", 7, "lossy=3,1m", "1 alive"},
		{"they are better, but not yet good", 7, "lossy=4,10s lossy=0,6s", "1 suspect lossy"},
		{"they are good again", 7, "lossy=4,10s lossy=0,11s", "2 alive"},
		{"then it measures them anew", 7, "lossy=4,10s lossy=0,11s lossy=4,4s", "2 alive"},
		{"it hears nobody for a while, and they are as bad as before", 7, "lossy=4,10s deaf 2.2s hear lossy=4,5s", "1 suspect deaf"},
		{"or good", 7, "lossy=4,10s deaf 2.2s hear lossy=0,11s", "2 alive"},
		{"a first outage ends before the loss is known", 7, "lossy=4,2s out lossy=4,1s", "2 alive"},
		{"once it is known, a verdict brings no return", 7, "lossy=4,2s out lossy=4,10s out lossy=4,1m", "2 suspect lossy"},
		{"a worse trouble follows", 7, ":ssss 2s deaf 2s", "1 suspect deaf"},

		{"it is accused after a stall", 7, "10s out stall out", "2 suspect stalled"},
		{"long after", 7, "out stall 4s out", "2 suspect mute"},
		{"without one", 7, "out out", "2 suspect mute"},
		{"a stall does not explain failed dials", 7, "stall unreachable", "1 suspect unreachable"},
		{"one that hears nobody does not call itself mute", 7, "deaf 2s failed", "2 suspect overdue"},

		{"only damping keeps it out", 7, "out 21s out 1s", "3 suspect"},
		{"but not yet for a heartbeat", 7, "out 21s out 0.5s", "2 suspect mute"},
		{"one broken link does not hide that", 7, "out 21s out miss=1 :s 2s", "3 suspect"},
		{"most still accuse it", 7, "out 21s out :ssss 0.9s", "2 suspect mute"},
		{"nobody can dial it", 7, "out 21s unreachable 2s", "2 suspect unreachable"},
		{"a new verdict revokes it", 7, "out 21s out 1s out", "3 suspect mute"},
		{"so does a fault", 7, "out 21s out 1s lossy=4,10s", "3 suspect lossy"},

		{"it stays out while nobody can dial it", 7, "unreachable 299s", "1 suspect unreachable"},
		{"but not for ever", 7, "unreachable 301s", "2 alive"},
		{"a partner dials it", 7, "unreachable dialled 50ms", "2 alive"},
		{"a partner says that it can", 7, "unreachable :h 50ms", "2 alive"},
		{"a question proves nothing", 7, "unreachable ask 50ms", "1 suspect unreachable"},
		{"nor the opposite", 7, "ask out", "2 alive"},

		{"it refutes that it left, at once", 7, "left", "2 alive"},
		{"and again a second later", 7, "left 1s left", "3 alive"},
		{"it left while it was cut off, and hears the others again", 7, "deaf 2s leave hear 1s", "2 left"},
	} {
		r := newStartedFixture(t, tt.members)
		r.playOutage(tt.script)
		if got := formatRec(&r.self.Record); got != tt.want {
			t.Errorf("%s: own record = %q, want %q", tt.why, got, tt.want)
		}
		if n := newsTo(r.sends, recOf(1).ID, r.self.ID); n == nil || formatRec(n) != tt.want {
			t.Errorf("%s: announced record = %+v, want %q", tt.why, n, tt.want)
		}
		got := r.Stats().Fault
		want := parseRec(t, tt.want).Cause
		if r.self.damped() {
			want = Damped
		}
		if got != want {
			t.Errorf("%s: Stats().Fault = %q, want %q", tt.why, got, want)
		}
	}
}

// Each event of an outage logs at most one line. Each row gives a sequence of events, and the
// suffix of the line that the last event logs about this peer.
func TestOutagesAreLogged(t *testing.T) {
	for _, tt := range []struct{ script, want string }{
		{"out", ""}, // the peer returns to rotation immediately
		{"unreachable", "was taken out of rotation"},
		{"out out", "returns after a healthy period"},
		{"out out 30s", "is back in rotation"},
		{":ssss 1.05s", "taking itself out of rotation"},
		{"out out :ssss 1.05s", ""}, // the peer has already reported itself as mute
		{"left", "is gone; refuting it"},
	} {
		r := newStartedFixture(t, 7)
		r.playOutage(tt.script)
		var lines []string
		for _, l := range r.out.Logs {
			if strings.Contains(l.Text, "this member") {
				lines = append(lines, l.Text)
			}
		}
		if got := strings.Join(lines, "; "); len(lines) != min(len(tt.want), 1) || !strings.HasSuffix(got, tt.want) {
			t.Errorf("%s: log lines = %q, want %q", tt.script, got, tt.want)
		}
	}
}

// On a host with packet loss, partners fall silent for seconds, so the peer watches extra partners.
// The new links have shown no delay yet, but that must not put the host back in rotation.
func TestPeerWithPacketLossStaysSuspectAfterGainingNeighbours(t *testing.T) {
	r := newStartedFixture(t, 16)
	r.delayHeartbeats(2*watchWidth, 10*time.Second)
	for _, p := range r.watches.partners[:watchWidth] {
		r.quiet[p.ID] = true
	}
	r.delayHeartbeats(2*watchWidth, 4*time.Second)
	if n := len(r.watches.partners); n != 3*watchWidth {
		t.Fatalf("the peer watches %d neighbours, want one extra for each silent neighbour", n)
	}
	if got := formatRec(&r.self.Record); got != "1 suspect lossy" {
		t.Errorf("own record = %q, want the peer still out of rotation for packet loss", got)
	}
}
