package balance_test

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
)

func TestRetryBudgetLimitsRetriesAndRefills(t *testing.T) {
	slow.Simulation(t)
	const requests = 3000
	// run sends 100 requests per second. It returns the mean number of attempts that reached a peer
	// per request, and the number of failed requests.
	run := func(f *testService) (perRequest float64, failed int) {
		f.takeHits()
		for range requests {
			time.Sleep(10 * time.Millisecond)
			if body, err := f.get(); err != nil || !strings.HasPrefix(body, "200") {
				failed++
			}
		}
		return float64(len(f.takeHits())) / requests, failed
	}
	servers := func(bad http.HandlerFunc, n int) (all []http.HandlerFunc) {
		for i := range 10 {
			if i < n {
				all = append(all, bad)
			} else {
				all = append(all, answer(200))
			}
		}
		return all
	}
	var turn atomic.Int64
	half := func(w http.ResponseWriter, r *http.Request) {
		if turn.Add(1)%2 == 0 {
			answer(503)(w, r)
			return
		}
		answer(200)(w, r)
	}
	for name, bad := range map[string]http.HandlerFunc{"answers 503": answer(503), "answers 503 to half": half, "resets": reset} {
		bubble(t, "one "+name, func(t *testing.T) {
			f := newTestService(t, nil, servers(bad, 1)...)
			if n, failed := run(f); failed != 0 || n > 1.1 {
				t.Errorf("%d calls failed, with %.2f requests per call; want no failures and at most 1.1 requests per call", failed, n)
			}
			f.checkNoLeaks()
		})
		bubble(t, "each "+name, func(t *testing.T) {
			f := newTestService(t, nil, servers(bad, 10)...)
			n, _ := run(f)
			if n > 1.2 {
				t.Errorf("requests per call = %.2f, want at most 1.2", n)
			}
			t.Logf("%.3f requests for each", n)
			f.checkNoLeaks()
		})
	}
	bubble(t, "the error says so", func(t *testing.T) {
		f := newTestService(t, nil, reset, reset, reset)
		var tried *balance.TriedError
		for range 20 {
			_, err := f.get()
			if !errors.As(err, &tried) {
				t.Fatal(err)
			}
		}
		if !tried.NoBudget || len(tried.Tries) != 1 || !strings.Contains(tried.Error(), "budget is spent") {
			t.Errorf("request error = %v, want it to report one attempt and an exhausted retry budget", tried)
		}
		// The budget refills over time.
		time.Sleep(20 * time.Second)
		_, err := f.get()
		if !errors.As(err, &tried) || len(tried.Tries) != 3 {
			t.Errorf("error after 20s = %v, want 3 attempts from a refilled budget", err)
		}
		f.checkNoLeaks()
	})
	// A refused connection adds no load, so retrying it does not use the budget.
	bubble(t, "refused", func(t *testing.T) {
		f := newTestService(t, nil, append(servers(nil, 9)[:9:9], answer(200))...)
		f.tr.Attempts = 10
		if n, failed := run(f); failed != 0 || n != 1 {
			t.Errorf("%d calls failed, with %.2f requests per call; want no failures and 1 request per call", failed, n)
		}
		f.checkNoLeaks()
	})
}
