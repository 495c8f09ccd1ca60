package feed_test

import (
	"context"
	"errors"
	"fmt"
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

func TestWhereAReaderBegins(t *testing.T) {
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
		{"7", "!2 3 4 5 6"},        // ahead
		{"before.5", "!2 3 4 5 6"}, // an id from another start, whose number exists here
	} {
		id, err := api.ParseEventID(tt.since)
		if err != nil {
			t.Fatal(err)
		}
		got, err := f.Events(t.Context(), id)
		if err != nil || formatEvents(got) != tt.want {
			t.Errorf("since %s: got %q, %v, want %q", tt.since, formatEvents(got), err, tt.want)
		}
		for _, e := range got {
			if e.Instance != "now" || e.At.IsZero() {
				t.Errorf("since %s: %+v", tt.since, e)
			}
		}
	}
}

func TestWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := feed.New("now", 4, time.Now)
		go func() {
			time.Sleep(time.Minute)
			f.Add(api.Event{})
			time.Sleep(time.Minute)
			f.Close()
		}()
		if got, err := f.Events(t.Context(), f.Last()); err != nil || formatEvents(got) != "1" {
			t.Errorf("got %q, %v", formatEvents(got), err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := f.Events(ctx, f.Last()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a reader whose time is up: %v", err)
		}
		if _, err := f.Events(t.Context(), f.Last()); !errors.Is(err, feed.ErrClosed) {
			t.Errorf("a reader of a closed feed: %v", err)
		}
	})
}

// Readers keep their slices while the writer drops old events. The race detector
// notices a slice that is modified meanwhile; without it, the sequence numbers do.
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
						t.Errorf("%d after %d", e.Seq, events[i-1].Seq)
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
