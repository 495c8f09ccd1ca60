package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/slow"
)

// A member that joins within a minute of an event still receives the event, along with its age.
func TestNewMemberReceivesEarlierEventWithItsAge(t *testing.T) {
	slow.Simulation(t)
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(8)
		time.Sleep(10 * time.Minute)
		if _, err := ps[1].Call("deploy", "v1", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		late := w.start("late", 100, seeds(0))
		time.Sleep(10 * time.Second)
		for _, tt := range []struct {
			p           *peer
			least, most time.Duration
		}{{ps[1], 0, 0}, {ps[2], 0, time.Second}, {late, 25 * time.Second, 31 * time.Second}} {
			calls := 0
			for _, e := range tt.p.events() {
				if e.Type != cluster.Called {
					continue
				}
				calls++
				if e.Call.Age < tt.least || e.Call.Age > tt.most {
					t.Errorf("%s: Call.Age = %v, want %v to %v", tt.p.Self().Name, e.Call.Age, tt.least, tt.most)
				}
			}
			if calls != 1 {
				t.Errorf("member %s received %d Called events, want 1", tt.p.Self().Name, calls)
			}
		}
	})
}

// After moving to a new session, a sender repeats its calls with the original instance and number,
// so that receivers can recognize duplicates.
func TestResentEventKeepsSenderAndNumberInNewSession(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(3)
		from := ps[1].Self().Instance
		if _, err := ps[1].Call("deploy", "v1", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if err := ps[1].NewSession(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		calls := 0
		for _, e := range ps[2].events() {
			if e.Type != cluster.Called {
				continue
			}
			want := from
			calls++
			if calls == 1 {
				want = 0 // omitted from the original to save space
			}
			if e.Call.From != want || e.Call.Number != 1 {
				t.Errorf("event has Call.Number = %d and Call.From = %v, want 1 and %v", e.Call.Number, e.Call.From, want)
			}
		}
		if calls != 2 {
			t.Errorf("got %d Called events, want 2: one before and one after the sender's new session", calls)
		}
	})
}

// An event arrives even if its sender leaves immediately and its record is too large for a
// datagram.
func TestEventSentJustBeforeLeaveIsDelivered(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4)
		if err := ps[1].SetServices(servicesOf(5, "a")); err != nil { // more than fits into a datagram
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if _, err := ps[1].Call("deploy", "v1", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
		if err := ps[1].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		ps[1].Close()
		time.Sleep(time.Minute)
		for _, p := range ps {
			if !slices.ContainsFunc(p.events(), func(e cluster.Event) bool { return e.Type == cluster.Called }) {
				t.Errorf("member %s never received the event that was sent just before Leave", p.cfg.Name)
			}
		}
	})
}

// A newcomer receives an event even if the sender is suspect when the newcomer joins.
func TestNewMemberReceivesEventFromSuspectSender(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ps := w.group(4)
		time.Sleep(time.Minute)
		if _, err := ps[1].Call("deploy", "v1", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		ps[1].host.Pause()
		w.within(3*time.Second, "p01 is suspect", func() bool { return ps[0].View().Count(cluster.Suspect) == 1 })
		late := w.start("late", 100, seeds(0))
		time.Sleep(500 * time.Millisecond)
		ps[1].host.Resume()
		w.within(10*time.Second, "the new member has the event", func() bool {
			return slices.ContainsFunc(late.events(), func(e cluster.Event) bool { return e.Type == cluster.Called })
		})
	})
}
