package balance_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/selector"
	"github.com/peerhq/peer/testcluster/sim"
)

// When 1.5% of requests are randomly delayed by 200 ms, hedging removes that delay from p99 at a
// cost of about 2% more requests. Overloaded servers get no hedged requests.
func TestHedgeOptionCutsTailLatencyWithFewExtraRequests(t *testing.T) {
	slow.LargeSimulation(t)
	held := sim.Fault{Name: "some are held up", Sick: 10, Late: 200 * time.Millisecond, Seldom: 0.015}
	for _, c := range []struct {
		load  float64
		hedge bool
		p99   time.Duration // an upper bound with hedges, a lower bound without
		tries float64       // upper bound on the tries per request
	}{
		{0.5, false, 200 * time.Millisecond, 1.001},
		{0.5, true, 70 * time.Millisecond, 1.021},
		{0.85, true, 100 * time.Millisecond, 1.021},
		{1.05, true, 10 * time.Second, 1.001},
	} {
		got := simulateAt(t, c.load, selector.Fastest, c.hedge, held)
		tooSlow := c.hedge && got.P99 > c.p99
		tooFast := !c.hedge && got.P99 < c.p99
		if got.Tries > c.tries || tooSlow || tooFast {
			t.Errorf("load=%v, hedge=%v: result = %+v, want p99 bounded by %v (maximum with hedging, minimum without) and at most %v attempts per request", c.load, c.hedge, got, c.p99, c.tries)
		}
	}
}

// warm sends enough requests for the Watch to learn their usual latency.
func warm(f *testService) {
	f.t.Helper()
	for range 150 {
		if _, err := f.get(); err != nil {
			f.t.Fatal(err)
		}
	}
	f.takeHits()
}

func TestHedgedRequestsBypassAHungPeerAndRecordItsFailure(t *testing.T) {
	// Peer a hangs while stuck is true. Peers b and c always respond.
	start := func(t *testing.T) (f *testService, stuck *atomic.Bool) {
		stuck = new(atomic.Bool)
		takes := func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(10 * time.Millisecond)
			answer(200)(w, r)
		}
		f = newTestService(t, nil, func(w http.ResponseWriter, r *http.Request) {
			if stuck.Load() {
				hang(w, r)
				return
			}
			takes(w, r)
		}, takes, takes)
		f.tr.Hedge = true
		warm(f)
		stuck.Store(true)
		return f, stuck
	}
	bubble(t, "one hangs", func(t *testing.T) {
		f, _ := start(t)
		began := time.Now()
		for range 3 {
			// Cancelling the context after the response, as http.Client does, must not abort the
			// slower attempt.
			ctx, cancel := context.WithCancel(t.Context())
			if _, err := f.send(request("GET", nil).WithContext(ctx)); err != nil {
				t.Error(err)
			}
			cancel()
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("three requests took %v, want at most 100ms", took)
		}
		if n := len(f.takeHits()); n != 4 {
			t.Errorf("%d requests were sent, want 4", n)
		}
		time.Sleep(2 * time.Second)
		if s := f.standing("a"); s.Strikes != 1 || s.Load != 0 {
			t.Errorf("hung peer = %+v, want 1 recorded failure (Strikes) and no load", s)
		}
		f.checkNoLeaks()
	})
	bubble(t, "what writes is sent once", func(t *testing.T) {
		f, stuck := start(t)
		for _, c := range []struct{ method, body string }{{"PUT", "x"}, {"DELETE", ""}, {"POST", ""}, {"GET", "x"}} {
			for range 3 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				_, _ = f.send(request(c.method, strings.NewReader(c.body)).WithContext(ctx))
				cancel()
				if n := len(f.takeHits()); n != 1 {
					t.Errorf("%s: %d requests were sent, want 1", c.method, n)
				}
			}
		}
		stuck.Store(false)
		f.checkNoLeaks()
	})
	bubble(t, "the caller gives up", func(t *testing.T) {
		f, _ := start(t)
		f.set(f.all()[0])
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := f.send(request("GET", nil).WithContext(ctx)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("GET = %v, want context.DeadlineExceeded", err)
		}
		if s := f.standing("a"); s.Strikes != 1 {
			t.Errorf("peer after the deadline = %+v, want 1 recorded failure (Strikes)", s)
		}
		f.checkNoLeaks()
	})
	bubble(t, "a fast error does not beat a slow answer", func(t *testing.T) {
		f, _ := start(t)
		broken := f.peer("y", answer(500))
		f.set(f.peer("x", after(time.Second, answer(200))))
		synctest.Wait()
		time.AfterFunc(time.Millisecond, func() { f.set(f.all()[0], broken) }) // in time for the hedge
		if body, err := f.get(); err != nil || !strings.HasPrefix(body, "200") || f.standing("y").Strikes != 1 {
			t.Errorf("GET = %q, %v, and peer y = %+v; want 200 and 1 recorded failure (Strikes) for y", body, err, f.standing("y"))
		}
		f.checkNoLeaks()
	})
	bubble(t, "both fail", func(t *testing.T) {
		late := func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Second)
			answer(503)(w, r)
		}
		f := newTestService(t, nil, answer(200), answer(200), answer(200))
		f.tr.Hedge = true
		warm(f)
		f.set(f.peer("x", http.HandlerFunc(late)), f.peer("y", http.HandlerFunc(late)), f.peer("z", http.HandlerFunc(late)))
		synctest.Wait()
		began := time.Now()
		body, err := f.get()
		if err != nil || !strings.HasPrefix(body, "503") || time.Since(began) > 2100*time.Millisecond {
			t.Errorf("GET = %q, %v after %v; want the third attempt's 503 after 2s", body, err, time.Since(began))
		}
		f.checkNoLeaks()
	})
}
