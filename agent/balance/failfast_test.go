package balance_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/selector"
)

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// One of three instances starts failing instantly, while the others take 10 ms on average. The fast
// responses must not attract extra traffic. If they all count as failures, the instance gets almost
// no traffic.
func TestFastFailingInstanceDoesNotAttractExtraRequests(t *testing.T) {
	slow.Simulation(t)
	for _, fault := range []struct {
		name   string
		status int
		err    error
		retry  []int
		rate   float64 // share of its requests that fail
		most   float64 // share of all requests that it may get
	}{
		{name: "500", status: 500, rate: 1, most: 0.03},
		{name: "503", status: 503, rate: 1, most: 0.03},
		{name: "refused", err: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, rate: 1, most: 0.03},
		{name: "reset", err: &net.OpError{Op: "read", Err: syscall.ECONNRESET}, rate: 1, most: 0.03},
		// The limit is one third plus four standard deviations.
		{name: "500 for half", status: 500, rate: 0.5, most: 0.37},
		{name: "500 for a fifth", status: 500, rate: 0.2, most: 0.37},
		{name: "500 outside RetryStatus", status: 500, retry: []int{503}, rate: 1, most: 0.37},
		{name: "429", status: 429, rate: 1, most: 0.37},
		{name: "404", status: 404, rate: 1, most: 0.37},
	} {
		for policy := selector.RoundRobin; policy <= selector.Fastest; policy++ {
			bubble(t, fmt.Sprint(fault.name, "/", policy), func(t *testing.T) {
				const callers, requests = 24, 3000
				var broken atomic.Bool
				var sent, got atomic.Int64
				a := newFakeAgent(t, "a=10.1.0.1:80", "b=10.1.0.2:80", "c=10.1.0.3:80")
				web := a.watch(func(c *balance.Config) { c.Policy = policy })
				tr := balance.NewTransport(web)
				tr.OwnBudget()
				tr.RetryStatus = fault.retry
				tr.Key = func(r *http.Request) string { return r.Header.Get("Key") }
				var mu sync.Mutex
				random := rand.New(rand.NewPCG(1, 2))
				tr.Base = roundTripper(func(r *http.Request) (*http.Response, error) {
					mu.Lock()
					fails := random.Float64() < fault.rate
					took := random.ExpFloat64() * float64(10*time.Millisecond)
					mu.Unlock()
					status := http.StatusOK
					if broken.Load() && r.URL.Host == "10.1.0.2:80" {
						got.Add(1)
						if fails {
							status = fault.status
							took = float64(100 * time.Microsecond)
						}
					}
					time.Sleep(time.Duration(took))
					if status == 0 {
						return nil, fault.err
					}
					return &http.Response{StatusCode: status, Body: http.NoBody}, nil
				})
				run := func(n int64) {
					sent.Store(0)
					var wg sync.WaitGroup
					for range callers {
						wg.Go(func() {
							for i := sent.Add(1); i <= n; i = sent.Add(1) {
								req := request("GET", nil)
								req.Header.Set("Key", fmt.Sprint(i))
								_, _ = tr.RoundTrip(req) // some failures are expected
							}
						})
					}
					wg.Wait()
				}
				run(300)
				most := fault.most
				keepsKeys := most > 1.0/3 || fault.status == http.StatusInternalServerError
				if policy == selector.ByKey && keepsKeys { // its own keys plus a little overflow
					most = 0.01
					for i := range requests {
						if p, _ := web.NextFor(fmt.Sprint(i + 1)); p.Name == "b" {
							most += 1.0 / requests
						}
					}
				}
				broken.Store(true)
				run(requests)
				share := float64(got.Load()) / requests
				t.Logf("share %.3f of %.3f", share, most)
				if share > most || share == 0 {
					t.Errorf("the failing instance got %.3f of the requests, want more than 0 and at most %.2f", share, most)
				}
			})
		}
	}
}
