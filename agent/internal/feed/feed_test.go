package feed_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/feed"
)

func formatEvents(events []api.Event) string {
	var out []string
	for _, e := range events {
		s := fmt.Sprint(e.Seq)
		if e.Type == api.EventReset {
			s = "!" + s
		}
		out = append(out, s)
	}
	return strings.Join(out, " ")
}

func TestEventsStartAfterTheGivenID(t *testing.T) {
	f := feed.New("now", 4, time.Now)
	for range 6 {
		f.Add(api.Event{Type: api.EventUpdated})
	}
	for _, tt := range []struct{ since, want string }{
		{"5", "6"},
		{"now.3", "4 5 6"},
		{"2", "3 4 5 6"},
		{"1", "!2 3 4 5 6"},
		{"now.0", "!2 3 4 5 6"},
		{"7", "!2 3 4 5 6"},        // ahead of the feed
		{"before.5", "!2 3 4 5 6"}, // a valid sequence number from an earlier run of the agent
	} {
		id, err := api.ParseEventID(tt.since)
		if err != nil {
			t.Fatal(err)
		}
		got, err := f.Events(t.Context(), id)
		if err != nil || formatEvents(got) != tt.want {
			t.Errorf("Events since %s = %q, %v; want %q", tt.since, formatEvents(got), err, tt.want)
		}
		for _, e := range got {
			if e.Instance != "now" || e.At.IsZero() {
				t.Errorf(`Events since %s returned %+v, want Instance "now" and a nonzero At`, tt.since, e)
			}
		}
	}
}

func TestEventsBlocksUntilEventDeadlineOrClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := feed.New("now", 4, time.Now)
		go func() {
			time.Sleep(time.Minute)
			f.Add(api.Event{})
			time.Sleep(time.Minute)
			f.Close()
		}()
		if got, err := f.Events(t.Context(), f.Last()); err != nil || formatEvents(got) != "1" {
			t.Errorf("Events = %q, %v; want event 1", formatEvents(got), err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := f.Events(ctx, f.Last()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Events after the deadline = %v, want context.DeadlineExceeded", err)
		}
		if _, err := f.Events(t.Context(), f.Last()); !errors.Is(err, feed.ErrClosed) {
			t.Errorf("Events on a closed feed = %v, want ErrClosed", err)
		}
	})
}

// The writer drops old events while readers still hold slices of them. If the writer modifies such
// a slice, either the race detector or the sequence number check fails the test.
func TestReadersDoNotRaceTheWriter(t *testing.T) {
	f := feed.New("now", 64, time.Now)
	const last = 20_000
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			since := api.EventID{}
			for since.Seq < last {
				events, err := f.Events(t.Context(), since)
				if err != nil {
					t.Error(err)
					return
				}
				for i, e := range events {
					if i > 0 && e.Seq != events[i-1].Seq+1 {
						t.Errorf("got event %d after %d, want consecutive numbers", e.Seq, events[i-1].Seq)
						return
					}
					since = e.ID()
				}
			}
		})
	}
	for range last {
		f.Add(api.Event{Type: api.EventUpdated})
	}
	wg.Wait()
}

// A flood of one event class does not evict other classes. A reader that keeps up gets every event,
// and a slow reader gets a reset for each gap.
func TestFloodOfOneEventTypeDoesNotEvictOtherTypes(t *testing.T) {
	for _, flood := range []api.EventType{api.EventLockAcquired, api.EventLockReleased, api.EventLockLost, api.EventUpdated} {
		f := feed.New("now", 4, time.Now)
		rare := map[uint64]api.EventType{1: api.EventFailed, 50: api.EventUser, 98: api.EventRedisDown}
		for seq := range uint64(100) {
			f.Add(api.Event{Type: cmp.Or(rare[seq+1], flood)})
			got, _ := f.Events(t.Context(), api.EventID{Seq: seq})
			if formatEvents(got) != fmt.Sprint(seq+1) {
				t.Fatalf("flood of %s: Events after sequence number %d = %s, want only the next event", flood, seq, formatEvents(got))
			}
		}
		all, _ := f.Events(t.Context(), api.EventID{})
		if got := formatEvents(all); got != "1 !49 50 !95 96 97 98 99 100" {
			t.Fatalf(`after a flood of %s events: retained event numbers = %s, want "1 !49 50 !95 96 97 98 99 100" (! marks a reset event for a gap)`, flood, got)
		}
		for i, e := range all[:len(all)-1] {
			rest, _ := f.Events(t.Context(), e.ID())
			if formatEvents(rest) != formatEvents(all[i+1:]) {
				t.Errorf("%s: resuming after %d gave %s, want all later events", flood, e.Seq, formatEvents(rest))
			}
			if e.Type == api.EventReset && !slices.Equal(e.Missed, []api.EventType{flood}) {
				t.Errorf("after a flood of %s events: the reset event has Missed = %v, want only that event type", flood, e.Missed)
			}
		}
		if got := f.Status().Oldest; got != 96 {
			t.Errorf("%s: Status().Oldest = %d, want 96", flood, got)
		}
	}
}
