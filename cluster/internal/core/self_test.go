package core

import (
	"slices"
	"testing"
	"time"
)

// receiveClaim delivers the record s about this peer as gossip from another member.
func (r *fixture) receiveClaim(s string) {
	r.selfState.outageBeganAt = 0 // count each claim as a separate outage
	rec := r.table.export(r.self)
	in := parseRec(r.t, s)
	rec.Incarnation = in.Incarnation
	rec.State = in.State
	rec.Cause = in.Cause
	rec.Age = 0
	r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
}

// leaveRotation takes this peer out of rotation for an hour.
func (r *fixture) leaveRotation() {
	r.table.edit(r.self, func() {
		r.self.State = Suspect
		r.self.Cause = Overdue
	})
	r.selfState.inOutage = true
	r.selfState.requiredHealthy = time.Hour
	r.selfState.healthySince = r.now
}

// Each row gives a sequence of claims about this peer, and the record that it announces in
// response.
func TestPeerRefutesOrAcceptsClaimsAboutItself(t *testing.T) {
	for _, tt := range []struct {
		why  string
		told []string
		want string
	}{
		{"the first return is free", []string{"1 suspect overdue"}, "2 alive"},
		{"whatever the cause", []string{"1 suspect mute"}, "2 alive"},
		{"a failed one comes back by way of the ring", []string{"1 failed crashed"}, "3 alive"},
		{"what is no worse is no matter", []string{"1 alive"}, "1 alive"},
		{"nor what is past", []string{"1 suspect overdue", "1 failed crashed"}, "2 alive"},
		{"a later epoch of it cannot be", []string{"7 alive"}, "8 alive"},
		{"that is no outage", []string{"7 alive", "8 suspect overdue"}, "9 alive"},
		{"nor with a verdict", []string{"7 suspect overdue"}, "8 alive"},
		{"it did not leave", []string{"1 left"}, "2 alive"},
		{"it cannot be forgotten", []string{"1 forgotten"}, "2 alive"},
		{"it was not replaced", []string{"1 replaced"}, "2 alive"},
		{"it denies once a second", []string{"1 left", "2 left"}, "2 alive"},
		{"the second return waits", []string{"1 suspect overdue", "2 suspect overdue"}, "2 suspect mute"},
		{"on the ring", []string{"1 suspect overdue", "2 failed crashed"}, "3 suspect mute"},
		{"the last epoch stays the last", []string{"1099511627776 left"}, "1099511627776 alive"},
		{"also on the ring", []string{"1 suspect overdue", "1099511627776 failed crashed"}, "1099511627776 suspect mute"},
		{"its address cannot be dialled", []string{"1 suspect unreachable"}, "1 suspect unreachable"},
		{"another verdict does not end that", []string{"1 suspect unreachable", "2 suspect overdue"}, "2 suspect unreachable"},
		{"SWIM's verdict says nothing of dials", []string{"1 failed unreachable"}, "3 alive"},
	} {
		t.Run(tt.why, func(t *testing.T) {
			r := newFixture(t, 7)
			for _, s := range tt.told {
				r.sends = nil
				r.receiveClaim(s)
			}
			if got := formatRec(&r.self.Record); got != tt.want {
				t.Errorf("own record = %q, want %q", got, tt.want)
			}
			if r.self.Prev != 0 {
				t.Errorf("own predecessor = %d, want none", r.self.Prev)
			}
			if tt.want != "1 alive" && len(tt.told) == 1 {
				for i := 1; i < 7; i++ {
					if n := newsTo(r.sends, recOf(i).ID, r.self.ID); n == nil || formatRec(n) != tt.want {
						t.Errorf("member %d was sent %+v as this peer's record, want %q", i, n, tt.want)
					}
				}
			}
		})
	}
}

// A peer responds to an outdated verdict with its own record, even after leaving. It ignores other
// records, or two peers that have left would reply to each other forever.
func TestOutdatedClaimAboutPeerGetsCurrentRecordInReply(t *testing.T) {
	for _, tt := range []struct{ script, told, want string }{
		{"out", "1 failed crashed", "2 alive"},
		{"out", "1 alive", ""},
		{"out leave", "3 suspect overdue", "3 left"},
		{"out leave", "3 left", ""},
	} {
		r := newFixture(t, 7)
		r.playOutage(tt.script)
		r.sends = nil
		r.receiveClaim(tt.told)
		got := ""
		if n := newsTo(r.sends, recOf(1).ID, r.self.ID); n != nil {
			got = formatRec(n)
		}
		if got != tt.want {
			t.Errorf("after %s and the claim %s: reply = %q, want %q", tt.script, tt.told, got, tt.want)
		}
	}
}

// A message to an earlier instance at this peer's address reaches the peer itself. It must not
// respond, or it would loop forever.
func TestPeerDoesNotReplyToItsOwnGossip(t *testing.T) {
	r := newFixture(t, 7)
	r.receiveClaim("1 suspect unreachable")
	r.sends = nil
	r.step(Gossip{From: r.self.ID, Records: []Record{r.table.export(r.self)}})
	if len(r.sends) > 0 {
		t.Errorf("sent %+v in reply to its own gossip, want nothing", r.sends)
	}
}

// A peer that is out of rotation confirms this when another member asks. Without the confirmation,
// a member that missed the verdict would never accept it, because the peer's partners still hear
// the peer.
func TestPeerConfirmsThatItIsOutOfRotation(t *testing.T) {
	r := newFixture(t, 7)
	r.receiveClaim("1 suspect unreachable")
	r.sends = nil
	r.receiveClaim("1 suspect unreachable")
	n := newsTo(r.sends, recOf(1).ID, r.self.ID)
	if n == nil || formatRec(n) != "1 suspect unreachable" {
		t.Fatalf("reply = %+v, want \"1 suspect unreachable\" (incarnation and state)", n)
	}

	o := newFixture(t, 7) // a member that missed the verdict
	out := o.table.export(o.subject)
	out.State = Suspect
	out.Cause = Unreachable
	o.step(Table{From: recOf(1).ID, Records: []Record{out}})
	if o.subject.State != Alive || newsTo(o.sends, o.subject.ID, o.subject.ID) == nil {
		t.Fatalf("record after a second-hand failure report = %s, want the member alive and asked to confirm", formatRec(&o.subject.Record))
	}
	o.step(Gossip{From: o.subject.ID, Records: []Record{out}})
	if got := formatRec(&o.subject.Record); got != "1 suspect unreachable" {
		t.Errorf("record after the member's confirmation = %q, want \"1 suspect unreachable\" (incarnation and state)", got)
	}
}

// Each further relapse within relapseWindow doubles how long the member must be healthy.
func TestFlapDampingDoublesWithEachRepeatOutage(t *testing.T) {
	r := newFixture(t, 7)
	for relapse, want := range []time.Duration{0, minDamping, 2 * minDamping, 4 * minDamping, 8 * minDamping, maxDamping, maxDamping} {
		rec := r.table.export(r.self)
		rec.State = Suspect
		rec.Cause = Overdue
		r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
		want = min(want, maxDamping)
		if want > 0 {
			if d := r.Stats().DampingRemaining; d != want {
				t.Errorf("repeat outage %d: flap damping lasts %v, want %v", relapse, d, want)
			}
			r.wait(want - TickEvery)
			if r.self.State != Suspect {
				t.Fatalf("repeat outage %d: the peer is back in rotation before %v, want still suspect", relapse, want)
			}
			r.wait(2 * TickEvery)
		}
		if r.self.State != Alive {
			t.Fatalf("repeat outage %d: the peer is still out of rotation after %v, want alive", relapse, want)
		}
		r.wait(time.Minute)
	}
	r.wait(relapseWindow)
	r.receiveClaim(formatRec(&Record{Incarnation: r.self.Incarnation, State: Suspect, Cause: Overdue}))
	if r.self.State != Alive {
		t.Error("flap damping delayed the peer's return after a whole relapseWindow without outages, want an immediate return")
	}
}

// Verdicts that arrive less than silentAfter apart count as a single outage.
func TestFailureReportsInQuickSuccessionCountAsOneOutage(t *testing.T) {
	for gap, relapse := range map[time.Duration]bool{time.Millisecond: false, time.Second: false, silentAfter: true} {
		r := newFixture(t, 7)
		r.receiveClaim("1 failed crashed")
		r.wait(gap)
		rec := r.table.export(r.self)
		rec.State = Failed
		rec.Cause = Crashed
		rec.Age = 0
		r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
		if r.self.State == Alive {
			t.Errorf("second failure report after %v: the peer returned to rotation immediately, want it to wait", gap)
		}
		r.wait(silentAfter)
		if (r.self.State != Alive) != relapse || r.selfState.dampingLevel != 1 {
			t.Errorf("second failure report after %v: state = %v, dampingLevel = %d, want level 1 and out of rotation = %v", gap, r.self.State, r.selfState.dampingLevel, relapse)
		}
	}
}

// accuse delivers votes on this peer from its partners, one per letter of line.
func (r *fixture) accuse(line string) {
	for i := range len(line) {
		if e := evidenceByLetter[line[i]]; e != NoEvidence {
			r.seq++
			r.step(VoteReceived{Vote{About: r.self.ID, From: recOf(i + 1).ID, Incarnation: r.self.Incarnation, Seq: r.seq, Evidence: e}})
		}
	}
}

// A partner's vote with the highest sequence number wins, whatever the order of arrival. Votes on
// this peer are limited in number and expire.
func TestVotesOnSelfAreOrderedBoundedAndExpire(t *testing.T) {
	r := newFixture(t, 7)
	v := func(from int, seq uint64, e Evidence) {
		r.step(VoteReceived{Vote{About: r.self.ID, From: recOf(from).ID, Incarnation: 1, Seq: seq, Evidence: e}})
	}
	v(1, 2, Hears)
	v(1, 1, Silent)
	v(1, 2, Silent)
	if n, _ := r.selfState.countAccusers(); n != 0 {
		t.Errorf("countAccusers() = %d after outdated failure votes, want 0", n)
	}
	v(1, 3, NoRoute)
	if n, noRoute := r.selfState.countAccusers(); n != 1 || !noRoute {
		t.Errorf("countAccusers() = %d, %v, want 1, true", n, noRoute)
	}
	for i := range 100 {
		v(1000+i, 1, Silent)
	}
	if len(r.selfState.votes) > maxVotes {
		t.Errorf("the peer stores %d votes, want at most %d", len(r.selfState.votes), maxVotes)
	}
	r.wait(voteTTL)
	if len(r.selfState.votes) != 0 {
		t.Errorf("%d votes remain after voteTTL, want 0", len(r.selfState.votes))
	}
}

// For damping, a stall counts neither as healthy time nor as time in rotation.
func TestProcessPauseDoesNotShortenFlapDamping(t *testing.T) {
	r := newFixture(t, 7)
	stall := func(d time.Duration) {
		r.now += d
		r.step(Stall{Gap: d})
	}
	r.receiveClaim("1 suspect overdue")
	r.wait(partitionWindow + time.Second)
	stall(2 * relapseWindow)
	rec := r.table.export(r.self)
	rec.State = Suspect
	rec.Cause = Overdue
	rec.Age = 2*relapseWindow - silentAfter
	r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
	if d := r.Stats().DampingRemaining; d != minDamping {
		t.Fatalf("remaining flap damping = %v, want %v", d, minDamping)
	}
	r.wait(10 * time.Second)
	stall(time.Hour)
	r.tickNow()
	if d := r.Stats().DampingRemaining; d != minDamping-10*time.Second {
		t.Errorf("remaining flap damping after ten seconds and a pause = %v, want %v", d, minDamping-10*time.Second)
	}
}

// A stall does not count towards the time that a peer has been cut off.
func TestProcessPauseDoesNotCountAsIsolationTime(t *testing.T) {
	r := newFixture(t, 7)
	for _, p := range r.watches.partners {
		r.quiet[p.ID] = true
	}
	r.wait(5 * time.Second)
	r.now += time.Hour
	r.step(Stall{Gap: time.Hour})
	r.tickNow()
	if i, _ := r.Shown(r.subject.ID); i.ShownState != Suspect {
		t.Errorf("a silent member is shown as %s after five seconds of isolation and a process pause, want suspect", i.ShownState)
	}
	r.wait(suspectTimeout)
	if i, _ := r.Shown(r.subject.ID); i.ShownState != Failed {
		t.Errorf("a member is shown as %s after %v, want failed", i.ShownState, suspectTimeout)
	}
}

// A leaving peer announces its departure and stops reporting on other members.
func TestLeavingPeerAnnouncesAndStopsSending(t *testing.T) {
	r := newFixture(t, 7)
	r.step(Leave{})
	if got := formatRec(&r.self.Record); got != "2 left" {
		t.Errorf("own record after Leave = %q, want \"2 left\" (incarnation and state)", got)
	}
	for i := 1; i < 7; i++ {
		if newsTo(r.sends, recOf(i).ID, r.self.ID) == nil {
			t.Errorf("member %d was not sent the leave announcement", i)
		}
	}
	r.sends = nil
	for _, p := range slices.Clone(r.watches.partners) {
		r.quiet[p.ID] = true
	}
	r.wait(3 * silentAfter)
	r.step(Leave{})
	if len(r.sends) != 0 || r.confidence.cutOff {
		t.Errorf("after Leave: sent %v, cutOff = %v, want nothing and false", r.sends, r.confidence.cutOff)
	}
}

// A peer's departure message is still valid after a forged record has forced it to the maximum
// incarnation.
func TestLeaveWorksAtMaximumIncarnation(t *testing.T) {
	r := newFixture(t, 7)
	r.receiveClaim("1099511627776 left")
	r.sends = nil
	r.step(Leave{})
	told := newsTo(r.sends, recOf(1).ID, r.self.ID)
	if told == nil {
		t.Fatal("Leave sent no announcement to member 1")
	}
	got, err := ParseGossip(AppendRecords(nil, FrameGossip, r.self.ID, []Record{*told})[1:])
	if err != nil || len(got.Records) != 1 || got.Records[0].State != Left {
		t.Errorf("ParseGossip(leave announcement) = %+v, %v, want one record in state left", got.Records, err)
	}
}

// A damped peer returns to rotation even if a suspect partner stays silent.
func TestFlapDampingEndsEvenIfSuspectNeighbourStaysSilent(t *testing.T) {
	r := newFixture(t, 3)
	rec := r.table.export(r.subject)
	rec.State = Suspect
	rec.Cause = Overdue
	r.step(Gossip{From: recOf(1).ID, Records: []Record{rec}})
	r.quiet[r.subject.ID] = true
	r.receiveClaim("1 suspect overdue")
	r.receiveClaim(formatRec(&Record{Incarnation: r.self.Incarnation, State: Suspect, Cause: Overdue}))
	if r.self.State != Suspect {
		t.Fatal("setup: flap damping is not active after the peer's second outage")
	}
	r.wait(minDamping + time.Second)
	if r.self.State != Alive {
		t.Errorf("own state after the minimum flap damping period = %v, want alive", r.self.State)
	}
}

// A partner that accuses an earlier incarnation of this peer is sent the current record.
func TestVoteAgainstOldIncarnationGetsCurrentRecordInReply(t *testing.T) {
	for says, want := range map[Evidence]bool{Silent: true, Hears: false} {
		r := newFixture(t, 7)
		r.receiveClaim("1 suspect overdue")
		r.sends = nil
		r.step(VoteReceived{Vote{About: r.self.ID, From: recOf(1).ID, Incarnation: 1, Seq: 1, Evidence: says}})
		if told := newsTo(r.sends, recOf(1).ID, r.self.ID) != nil; told != want || len(r.selfState.votes) > 0 {
			t.Errorf("vote %v on an old incarnation: current record sent = %v, want %v; %d votes stored, want 0", says, told, want, len(r.selfState.votes))
		}
	}
}

// The damping period restarts at each sign of trouble.
func TestNewFaultRestartsFlapDampingPeriod(t *testing.T) {
	for _, tt := range []struct {
		why  string
		do   func(r *fixture)
		more time.Duration
	}{
		{"all is well", func(*fixture) {}, 0},
		{"a partner hears it", func(r *fixture) { r.accuse("h") }, 0},
		{"a partner accuses it", func(r *fixture) { r.accuse("s") }, 10*time.Second + renewAccusationEvery + TickEvery},
		{"it misses a third of its partners", func(r *fixture) { r.silencePartners(2, 5*time.Second) }, 0},
		{"it misses half of them", func(r *fixture) { r.silencePartners(3, 5*time.Second) }, 15 * time.Second},
	} {
		r := newFixture(t, 7)
		r.receiveClaim("1 suspect overdue")
		r.receiveClaim("2 suspect overdue")
		began := r.now
		r.wait(10 * time.Second)
		tt.do(r)
		for r.self.State != Alive && r.now < began+maxDamping {
			r.wait(50 * time.Millisecond)
		}
		got := r.now - began
		want := minDamping + tt.more
		if (got - want).Abs() > 50*time.Millisecond {
			t.Errorf("%s: the peer returned to rotation after %v, want %v", tt.why, got, want)
		}
	}
}

// silencePartners silences n partners for d.
func (r *fixture) silencePartners(n int, d time.Duration) {
	for i := range n {
		r.quiet[recOf(i+1).ID] = true
	}
	r.wait(d)
	clear(r.quiet)
}
