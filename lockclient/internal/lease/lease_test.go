package lease

import (
	"io"
	"testing"
	"time"
)

func at(ms int) Moment { return Moment{Time: time.UnixMilli(int64(1_000_000 + ms))} }

// The steps follow a 12-second lease through its first renewals.
func TestHolderSchedulesRenewals(t *testing.T) {
	h, _ := NewHolder(at(1), at(0), 12*time.Second, 12*time.Second, 8*time.Second)
	second := func(int) time.Duration { return time.Second }
	var renew, settled bool
	for _, step := range []struct {
		what           string
		do             func()
		renew, settled bool
		wake, until    int
	}{
		{"granted", func() {}, false, false, 101, 11880},
		{"settles", func() { renew, settled = h.Tick(at(101), 0) }, false, true, 3880, 11880},
		{"too early", func() { renew, settled = h.Tick(at(2800), time.Second) }, false, false, 3880, 11880},
		{"early, with others", func() { renew, settled = h.Tick(at(3000), time.Second) }, true, false, 5000, 11880},
		{"no answer", func() { renew, settled = h.Tick(at(5000), 0) }, true, false, 7000, 11880},
		{"refused", func() { h.EndRenewal(at(5100), at(5000), io.EOF, second) }, false, false, 6100, 11880},
		{"again", func() { renew, settled = h.Tick(at(6100), 0) }, true, false, 8100, 11880},
		{"renewed", func() { h.EndRenewal(at(6200), at(6100), nil, second) }, false, false, 9980, 17980},
		{"an older answer", func() { h.EndRenewal(at(6300), at(3000), nil, second) }, false, false, 9980, 17980},
		{"by hand", func() { h.DisableAutoRenew(); h.RenewNow(at(6400)) }, false, false, 17980, 17980},
	} {
		renew = false
		settled = false
		step.do()
		if renew != step.renew || settled != step.settled || !h.WakeAt().Equal(at(step.wake).Time) || h.ValidUntil != at(step.until) {
			t.Fatalf(`holder after the step "%s": renew = %v, settled = %v, WakeAt = %v, ValidUntil = %v, want %+v`, step.what, renew, settled, h.WakeAt().Sub(at(0).Time), h.ValidUntil.Sub(at(0)), step)
		}
	}
	if suspended := (Moment{at(7000).Time, 11 * time.Second}); h.Valid(suspended) {
		t.Error("Valid = true after a suspension that outlasted the lease, want false")
	}
}

// A waiter accepts a grant only if it is newer than the last reply and enough of the claim remains.
func TestWaiterAcceptsOnlyAFreshGrant(t *testing.T) {
	for _, tt := range []struct {
		fence     uint64
		now       int
		take, ask bool
	}{{8, 100, true, false}, {7, 100, false, false}, {8, 2999, true, false}, {8, 3000, false, true}} {
		w := Waiter{Claim: 4 * time.Second}
		w.RecordAnswer(at(1), at(0), QueueState{Position: 1, Fence: 7, ExpiresIn: time.Second})
		if d, _ := w.NextHeartbeat(at(1)); d != 1002*time.Millisecond {
			t.Errorf("NextHeartbeat = %v, want 1.002s, just after the holder's lease expires", d)
		}
		w.RecordGrant(Grant{Fence: tt.fence})
		if g, ask := w.Next(at(tt.now)); (g.Fence != 0) != tt.take || ask != tt.ask {
			t.Errorf(`case %+v: Waiter.Next = %+v, %v; want a grant exactly if the case's "take" is true, and a second result equal to its "ask"`, tt, g, ask)
		}
	}
}
