// Package sim simulates a service in virtual time, to measure load balancers. Some of its
// instances become slow, fail or are overloaded, and clients measure latency and errors.
//
// An instance has four workers and a queue. A request takes 10 ms on average, with a long
// tail. A Service must run in a bubble of testing/synctest. Results differ slightly from
// run to run, because the order of goroutines does.
package sim

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/memnet"
)

const (
	workers       = 4                     // concurrent requests that one instance serves
	meanWork      = 10 * time.Millisecond // mean service time of a request
	warmUp        = 10 * time.Second
	measurePeriod = 10 * time.Second
)

// Fault is a fault of some of the instances. It starts in the middle of the warm-up.
type Fault struct {
	Name   string
	Sick   int           // number of instances with the fault
	Slower float64       // multiplies the service time; 0 means 1
	Late   time.Duration // additional latency that does not occupy a worker
	Seldom float64       // share of the requests that Late applies to; 0 means all
	Errors float64       // share of the requests that fail at once, with status 503
	Taken  int           // number of workers that outside traffic occupies permanently
}

// Service is the simulated service. It is an http.RoundTripper: the host of a request's
// URL selects the instance.
type Service struct {
	Addrs []string // host:port of each instance

	mu        sync.Mutex
	rng       *rand.Rand
	instances map[string]*instance
}

type instance struct {
	fault       Fault
	idleWorkers chan struct{} // a token for each idle worker
	requests    int           // requests received since the end of the warm-up
	window      loadWindow    // measures the load that the instance reports
}

// New returns a service with n healthy instances.
func New(n int) *Service {
	s := &Service{rng: rand.New(rand.NewPCG(1, 2)), instances: map[string]*instance{}}
	for i := range n {
		addr := fmt.Sprintf("10.1.0.%d:80", i+1)
		inst := &instance{idleWorkers: make(chan struct{}, workers)}
		for range workers {
			inst.idleWorkers <- struct{}{}
		}
		s.Addrs = append(s.Addrs, addr)
		s.instances[addr] = inst
	}
	return s
}

// RoundTrip sends a request to an instance. The response reports the instance's load in the last
// second, in the HTTP header that ORCA (Open Request Cost Aggregation) defines.
func (s *Service) RoundTrip(r *http.Request) (*http.Response, error) {
	s.mu.Lock()
	inst := s.instances[r.URL.Host]
	inst.requests++
	fault := inst.fault
	refuse := s.rng.Float64() < fault.Errors
	if fault.Seldom > 0 && s.rng.Float64() >= fault.Seldom {
		fault.Late = 0
	}
	// The service time is log-normal with σ = 0.6. Subtracting σ²/2 makes the factor's mean 1.
	factor := math.Exp(s.rng.NormFloat64()*0.6 - 0.18)
	took := time.Duration(factor * float64(meanWork) * max(1, fault.Slower))
	s.mu.Unlock()
	status := http.StatusOK
	if refuse {
		status = http.StatusServiceUnavailable
		took = 0
		time.Sleep(time.Millisecond)
	} else {
		<-inst.idleWorkers
		time.Sleep(took)
		inst.idleWorkers <- struct{}{}
	}
	time.Sleep(fault.Late)
	s.mu.Lock()
	defer s.mu.Unlock()
	load, _ := json.Marshal(inst.window.add(took, refuse, fault.Taken))
	return &http.Response{
		StatusCode: status, Status: http.StatusText(status), Request: r, Body: io.NopCloser(strings.NewReader("")),
		Header: http.Header{"Endpoint-Load-Metrics": {"JSON " + string(load)}},
	}, nil
}

// Load is the load that an instance reports for the last second.
type Load struct {
	Requests    float64 `json:"rps_fractional"`
	Errors      float64 `json:"eps"`
	Utilization float64 `json:"application_utilization"` // share of the workers that were busy
}

// loadWindow counts the requests of an instance in one second.
type loadWindow struct {
	since            time.Time
	requests, errors float64
	busy             time.Duration // total service time of the requests
	last             Load          // load of the previous window
}

// add records a request, and returns the load of the last complete window. taken is the number of
// workers that outside traffic occupies.
func (w *loadWindow) add(took time.Duration, failed bool, taken int) Load {
	w.requests++
	w.busy += took
	if failed {
		w.errors++
	}
	if d := time.Since(w.since).Seconds(); d >= 1 {
		busyWorkers := w.busy.Seconds()/d + float64(taken)
		w.last = Load{Requests: w.requests / d, Errors: w.errors / d, Utilization: min(1, busyWorkers/workers)}
		*w = loadWindow{since: time.Now(), last: w.last}
	}
	return w.last
}

// Agent starts a fake agent that lists the instances as the service "web", and returns a client
// for it. The agent stops when the test ends.
func (s *Service) Agent(t testing.TB) *api.Client {
	t.Helper()
	host := memnet.New(1, memnet.Link{}).Host("10.0.0.1")
	l, err := host.ListenContext(t.Context(), "tcp", "127.0.0.1:7980")
	if err != nil {
		t.Fatal(err)
	}
	agent := &http.Server{Handler: http.HandlerFunc(s.serveAgent)}
	go func() { _ = agent.Serve(l) }()
	client, err := api.NewClient("127.0.0.1:7980", api.WithDialer(host.DialContext))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		_ = agent.Close()
	})
	return client
}

// serveAgent is the fake agent's HTTP API. The instances never change, so a blocking query always
// waits for its whole timeout.
func (s *Service) serveAgent(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/v1/status":
		_ = json.NewEncoder(w).Encode(api.Status{Schema: api.SchemaStatus, Node: api.StatusNode{Name: "a", Instance: "1"}})
	case r.Method != http.MethodGet:
		_, _ = io.WriteString(w, "{}")
	default:
		if d, err := time.ParseDuration(r.URL.Query().Get("wait")); err == nil && r.URL.Query().Get("index") == "1" {
			select {
			case <-time.After(d):
			case <-r.Context().Done():
			}
		}
		g := api.ServiceGroup{Name: "web", Index: 1}
		for i, addr := range s.Addrs {
			g.Instances = append(g.Instances, api.ServiceInstance{Node: fmt.Sprint("s", i), Addr: strings.TrimSuffix(addr, ":80"), Port: 80, Weight: 1, Eligible: true})
		}
		_ = json.NewEncoder(w).Encode(g)
	}
}

// Outcome contains the measurements of the clients after the warm-up.
type Outcome struct {
	P50, P99 time.Duration // latency percentiles of the successful requests
	Failed   float64       // fraction of the requests that failed
	Tries    float64       // mean number of attempts per request
	Spread   float64       // imbalance: requests of the busiest healthy instance over the mean
}

// Run sends requests through the clients and returns the measurements. Requests arrive as a
// Poisson process. load, from 0 to 1, is the utilization that their rate causes while all
// instances are healthy.
func (s *Service) Run(clients []http.RoundTripper, load float64, fault Fault) Outcome {
	var (
		running   sync.WaitGroup
		mu        sync.Mutex
		latencies []time.Duration
		failed    int
	)
	start := time.Now()
	time.AfterFunc(warmUp/2, func() { s.injectFault(fault) })
	time.AfterFunc(warmUp, s.resetCounters)
	meanInterval := float64(meanWork) / workers / float64(len(s.Addrs)) / load
	rng := rand.New(rand.NewPCG(3, 4))
	for next := 0.0; next < float64(warmUp+measurePeriod); next += rng.ExpFloat64() * meanInterval {
		time.Sleep(time.Duration(next) - time.Since(start))
		client := clients[rng.IntN(len(clients))]
		running.Go(func() {
			began := time.Now()
			r, _ := http.NewRequest(http.MethodGet, "http://web/", nil)
			resp, err := client.RoundTrip(r)
			if err == nil {
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
			d := time.Since(began)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case began.Sub(start) < warmUp:
			case err != nil || resp.StatusCode != http.StatusOK:
				failed++
			default:
				latencies = append(latencies, d)
			}
		})
	}
	tries := 0
	healthyMax := 0
	healthyTotal := 0
	s.mu.Lock()
	for i, addr := range s.Addrs {
		n := s.instances[addr].requests
		tries += n
		if i >= fault.Sick || fault.Sick == len(s.Addrs) {
			healthyMax = max(healthyMax, n)
			healthyTotal += n
		}
	}
	s.mu.Unlock()
	running.Wait()
	slices.Sort(latencies)
	all := float64(len(latencies) + failed)
	healthy := len(s.Addrs) - fault.Sick
	if healthy == 0 {
		healthy = len(s.Addrs)
	}
	return Outcome{
		P50: latencies[len(latencies)/2], P99: latencies[len(latencies)*99/100], Failed: float64(failed) / all,
		Tries: float64(tries) / all, Spread: float64(healthyMax) * float64(healthy) / float64(healthyTotal),
	}
}

// injectFault applies fault to the first fault.Sick instances.
func (s *Service) injectFault(fault Fault) {
	for _, addr := range s.Addrs[:fault.Sick] {
		inst := s.instances[addr]
		s.mu.Lock()
		inst.fault = fault
		s.mu.Unlock()
		for range fault.Taken {
			<-inst.idleWorkers
		}
	}
}

// resetCounters resets the counters at the end of the warm-up.
func (s *Service) resetCounters() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, inst := range s.instances {
		inst.requests = 0
	}
}
