package balance_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/balance"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/internal/testkit/testenv"
	"github.com/peerhq/peer/selector"
	"github.com/peerhq/peer/testcluster/sim"
)

// simulate simulates 30 programs that send requests through Transports with policy p, and returns
// the results. The load keeps ten healthy instances busy for 70 % of the time.
func simulate(t *testing.T, p selector.Policy, fault sim.Fault) sim.Outcome {
	return simulateAt(t, 0.7, p, false, fault)
}

// simulateAt is like simulate, with a given load and optional hedging.
func simulateAt(t *testing.T, load float64, p selector.Policy, hedge bool, fault sim.Fault) (out sim.Outcome) {
	slow.WithoutRace(t)
	testenv.Bubble(t, func(t *testing.T) {
		service := sim.New(10)
		client := service.Agent(t)
		var programs []http.RoundTripper
		for range 30 {
			w, err := balance.Start(balance.Config{Service: "web", Client: client, Policy: p})
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			if err := w.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
			tr := balance.NewTransport(w)
			tr.OwnBudget()
			tr.Base = service
			tr.Hedge = hedge
			programs = append(programs, tr)
		}
		out = service.Run(programs, load, fault)
		time.Sleep(10 * time.Second) // lets the losing hedged attempts finish
	})
	t.Logf("%v, load %v, %s: %+v", p, load, fault.Name, out)
	return out
}

// With Fastest, one unhealthy instance in ten barely affects latency. The load stays evenly spread
// and there are few retries.
func TestOneUnhealthyInstanceBarelyAffectsLatency(t *testing.T) {
	slow.LargeSimulation(t)
	base := simulate(t, selector.Fastest, sim.Fault{Name: "all are well"})
	late := sim.Fault{Name: "one answers 200 ms late", Sick: 1, Late: 200 * time.Millisecond}
	for _, f := range []sim.Fault{
		late,
		{Name: "one is 3 times as slow", Sick: 1, Slower: 3},
		{Name: "one fails 30 %", Sick: 1, Errors: 0.3},
		{Name: "one is overloaded", Sick: 1, Taken: 3},
	} {
		got := simulate(t, selector.Fastest, f)
		if float64(got.P99) > 1.15*float64(base.P99) || got.Failed > 0.001 || got.Tries > 1.02 || got.Spread > 1.2 {
			t.Errorf("%s: simulation result = %+v, want close to the baseline %+v", f.Name, got, base)
		}
	}
	if got := simulate(t, selector.RoundRobin, late); got.P99 < 200*time.Millisecond {
		t.Errorf("round robin p99 = %v, want at least 200ms to show that the fault matters", got.P99)
	}
}

// When all instances are unhealthy, the load stays spread over them and retries add only about 10%.
func TestLoadStaysSpreadWhenAllAreUnhealthy(t *testing.T) {
	slow.Test(t)
	for _, f := range []sim.Fault{
		{Name: "all are 1.3 times as slow", Sick: 10, Slower: 1.3},
		{Name: "all fail 50 %", Sick: 10, Errors: 0.5},
	} {
		got := simulate(t, selector.Fastest, f)
		if got.P99 > 100*time.Millisecond || got.Failed > f.Errors || got.Tries > 1.12 || got.Spread > 2 {
			t.Errorf("fault %s: simulation result = %+v, want P99 <= 100ms, Failed <= the injected error rate, Tries <= 1.12 and Spread <= 2", f.Name, got)
		}
	}
}
