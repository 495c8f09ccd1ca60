package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	v3orcapb "github.com/cncf/xds/go/xds/data/orca/v3"
	kerrors "github.com/go-kratos/kratos/v2/errors"
	kselector "github.com/go-kratos/kratos/v2/selector"
	"github.com/go-kratos/kratos/v2/selector/p2c"
	"google.golang.org/grpc/balancer"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
	"github.com/peerhq/peer/testcluster/sim"
)

var draw = flag.Bool("draw", false, "run all experiments with sick instances, and draw them in sick.svg")

// choice is the instance that a balancer picked, with a callback that reports the outcome.
type choice struct {
	addr string
	done func(*http.Response)
}

// sender sends each request to the instance that a balancer picks. Like peer's Transport, it
// retries a refused request up to twice on other instances.
type sender struct {
	service *sim.Service
	choose  func(tried []string) choice
}

func (s sender) RoundTrip(r *http.Request) (*http.Response, error) {
	var tried []string
	for {
		c := s.choose(tried)
		out := r.Clone(r.Context())
		out.URL.Host = c.addr
		resp, err := s.service.RoundTrip(out)
		if err != nil {
			return nil, err
		}
		c.done(resp)
		if tried = append(tried, c.addr); resp.StatusCode == http.StatusOK || len(tried) == 3 {
			return resp, nil
		}
	}
}

// contestants are the balancers under test. Their clients are stopped when the test ends.
var contestants = []struct {
	name string
	make func(t *testing.T, s *sim.Service) http.RoundTripper
}{
	{"ours: fastest", func(t *testing.T, s *sim.Service) http.RoundTripper { return ours(t, s, selector.Fastest) }},
	{"ours: least loaded", func(t *testing.T, s *sim.Service) http.RoundTripper { return ours(t, s, selector.LeastLoaded) }},
	{"ours: round robin", func(t *testing.T, s *sim.Service) http.RoundTripper { return ours(t, s, selector.RoundRobin) }},
	{"random of two", ofTwo},
	{"kratos p2c", kratosOfTwo},
	{"grpc weighted_round_robin", weightedRoundRobin},
}

func ours(t *testing.T, s *sim.Service, p selector.Policy) http.RoundTripper {
	w, err := balance.Start(balance.Config{Service: "web", Client: s.Agent(t), Policy: p})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	if err := w.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	tr := balance.NewTransport(w)
	tr.Base = s
	return tr
}

// ofTwo draws two random instances, and picks the one with fewer of this client's requests in
// flight.
func ofTwo(_ *testing.T, s *sim.Service) http.RoundTripper {
	hand := map[string]int{}
	lock := make(chan struct{}, 1)
	return sender{s, func(tried []string) choice {
		lock <- struct{}{}
		defer func() { <-lock }()
		left := slices.DeleteFunc(slices.Clone(s.Addrs), func(a string) bool { return slices.Contains(tried, a) })
		i, j := rand.IntN(len(left)), rand.IntN(len(left)-1)
		if j >= i {
			j++
		}
		addr := left[i]
		if hand[left[j]] < hand[addr] {
			addr = left[j]
		}
		hand[addr]++
		return choice{addr, func(*http.Response) {
			lock <- struct{}{}
			defer func() { <-lock }()
			hand[addr]--
		}}
	}}
}

func kratosOfTwo(_ *testing.T, s *sim.Service) http.RoundTripper {
	time.Sleep(time.Nanosecond) // the time seeds the generator, and each client needs a different seed
	k := newKratos(p2c.New(), nil)
	k.set(s.Addrs)
	return sender{s, func(tried []string) choice {
		untried := func(_ context.Context, nodes []kselector.Node) []kselector.Node {
			return slices.DeleteFunc(slices.Clone(nodes), func(n kselector.Node) bool { return slices.Contains(tried, n.Address()) })
		}
		n, done, err := k.s.Select(context.Background(), kselector.WithNodeFilter(untried))
		if err != nil {
			panic(err) // there are always peers here
		}
		return choice{n.Address(), func(r *http.Response) {
			var info kselector.DoneInfo
			if r.StatusCode != http.StatusOK {
				info.Err = kerrors.ServiceUnavailable("", "")
			}
			done(context.Background(), info)
		}}
	}}
}

// weightedRoundRobin is gRPC's balancer, which uses the load reported with each response.
func weightedRoundRobin(t *testing.T, s *sim.Service) http.RoundTripper {
	g := newGRPC("weighted_round_robin", `{"blackoutPeriod": "1s", "weightUpdatePeriod": "1s"}`)
	g.set(s.Addrs)
	t.Cleanup(g.bal.Close)
	return sender{s, func(tried []string) choice {
		for {
			r, err := (*g.picker.Load()).Pick(balancer.PickInfo{Ctx: context.Background()})
			if err != nil {
				panic(err) // all connections are ready
			}
			if addr := r.SubConn.(*conn).addr; !slices.Contains(tried, addr) {
				return choice{addr, func(resp *http.Response) {
					var load sim.Load
					_ = json.Unmarshal([]byte(strings.TrimPrefix(resp.Header.Get("Endpoint-Load-Metrics"), "JSON ")), &load)
					r.Done(balancer.DoneInfo{ServerLoad: &v3orcapb.OrcaLoadReport{
						RpsFractional: load.Requests, Eps: load.Errors, ApplicationUtilization: load.Utilization,
					}})
				}}
			}
		}
	}}
}

// experiments lists each fault with the number of instances to simulate.
var experiments = []struct {
	sim.Fault
	instances int
}{
	{sim.Fault{Name: "all are healthy"}, 10},
	{sim.Fault{Name: "one of ten answers 200 ms late", Sick: 1, Late: 200 * time.Millisecond}, 10},
	{sim.Fault{Name: "one of ten is 3 times as slow", Sick: 1, Slower: 3}, 10},
	{sim.Fault{Name: "one of ten is overloaded by others", Sick: 1, Taken: 3}, 10},
	{sim.Fault{Name: "one of ten fails 30 %", Sick: 1, Errors: 0.3}, 10},
	{sim.Fault{Name: "three of thirty are 3 times as slow", Sick: 3, Slower: 3}, 30},
	{sim.Fault{Name: "all are 1.3 times as slow", Sick: 10, Slower: 1.3}, 10},
	{sim.Fault{Name: "all fail 50 %", Sick: 10, Errors: 0.5}, 10},
}

// This test measures the latency that 30 clients see with each balancer, at 70% load with some
// unhealthy instances. With -draw, it runs all experiments, which takes a few minutes, prints them
// as Markdown and draws sick.svg.
func TestSickInstancesCauseBoundedErrorsAndLatency(t *testing.T) {
	results := make([][]sim.Outcome, len(experiments))
	for i, e := range experiments {
		if !*draw && i > 0 {
			break
		}
		for _, c := range contestants {
			testenv.Bubble(t, func(t *testing.T) {
				service := sim.New(e.instances)
				var clients []http.RoundTripper
				for range 30 {
					clients = append(clients, c.make(t, service))
				}
				got := service.Run(clients, 0.7, e.Fault)
				if t.Logf("%s, %s: %+v", e.Name, c.name, got); got.Failed > e.Errors || i == 0 && got.P99 > 60*time.Millisecond {
					t.Errorf("experiment %s, balancer %s: result = %+v, want no more failures than the experiment allows, and a p99 within 60ms for the first balancer", e.Name, c.name, got)
				}
				results[i] = append(results[i], got)
			})
		}
	}
	if !*draw {
		return
	}
	fmt.Print(sickTable(results))
	if err := os.WriteFile("sick.svg", []byte(drawSick(results)), 0o644); err != nil {
		t.Fatal(err)
	}
}
