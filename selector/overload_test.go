package selector_test

import (
	pq "container/heap"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	slowtest "github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/selector"
)

// A trial is half a minute of requests from 30 clients to ten servers in virtual
// time. Each server has four workers and a queue; a request takes 10 ms on average,
// with a long tail. After five seconds some of the servers have a fault.
type trial struct {
	policy selector.Policy
	load   float64 // fraction of the total capacity
	fault  fault
	faulty int // how many of the servers have the fault
	// loadInterval is how often each client receives the servers' loads; 0 means never.
	loadInterval time.Duration
}

type fault struct {
	name   string
	slower float64       // multiplies the processing time
	delay  time.Duration // delays the response without occupying a worker
	errors float64       // share of requests that fail at once
	sheds  int           // requests are rejected at this queue length; 0 means no limit
	taken  int           // workers that are busy with other work
}

type outcome struct {
	p50, p99 time.Duration
	failed   float64 // share of requests that failed after three tries
	share    float64 // the first server's share of the requests
	tries    float64 // mean number of tries per request
}

// event is an action scheduled in virtual time.
type event struct {
	at  time.Duration
	do  func()
	seq int
}

type events []event

func (e events) Len() int { return len(e) }
func (e events) Less(i, j int) bool {
	if e[i].at != e[j].at {
		return e[i].at < e[j].at
	}
	return e[i].seq < e[j].seq
}
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

type server struct {
	fault
	busy  int
	queue []func()
	seen  int
}

const (
	servers, workers, clients = 10, 4, 30
	meanWork                  = 10 * time.Millisecond
	warmUp, measured          = 10 * time.Second, 20 * time.Second
)

var errInternal = errors.New("internal server error")

func (tr trial) run(t *testing.T) (out outcome) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 2))
		start := time.Now()
		var todo events
		seq := 0
		in := func(d time.Duration, do func()) {
			seq++
			pq.Push(&todo, event{time.Since(start) + d, do, seq})
		}

		all := map[string]*server{}
		ids := names("s", servers)
		for i, id := range ids {
			all[id] = &server{}
			if i < tr.faulty {
				in(warmUp/2, func() { all[id].fault = tr.fault })
			}
		}
		var picks []*selector.Selector[string]
		for c := range clients {
			s := selector.New(selector.Config[string]{ID: itself, Seed: fmt.Sprint("client ", c), Policy: tr.policy})
			s.Set(ids)
			picks = append(picks, s)
		}

		// work runs a request on s, and calls done when the response arrives.
		var work func(s *server, done func(error))
		work = func(s *server, done func(error)) {
			if rng.Float64() < s.errors {
				in(s.delay+time.Millisecond, func() { done(errInternal) })
				return
			}
			if s.busy >= workers-s.taken {
				if s.sheds > 0 && len(s.queue) >= s.sheds {
					in(time.Millisecond, func() { done(errInternal) })
					return
				}
				s.queue = append(s.queue, func() { work(s, done) })
				return
			}
			s.busy++
			took := math.Exp(rng.NormFloat64()*0.6-0.18) * float64(meanWork) * max(1, s.slower)
			in(time.Duration(took), func() {
				s.busy--
				in(s.delay, func() { done(nil) })
				if len(s.queue) > 0 {
					next := s.queue[0]
					s.queue = s.queue[1:]
					next()
				}
			})
		}

		var took []time.Duration
		failed := 0
		total := 0
		waiting := map[int]time.Duration{} // start times of the requests in flight
		var try func(s *selector.Selector[string], began time.Duration, tried []string)
		try = func(s *selector.Selector[string], began time.Duration, tried []string) {
			turn, err := s.Take(selector.Want{Exclude: tried})
			if err != nil {
				t.Fatal(err)
			}
			sent := time.Since(start)
			if sent > warmUp {
				all[turn.Peer].seen++
				total++
			}
			seq++
			id := seq
			waiting[id] = sent
			work(all[turn.Peer], func(err error) {
				now := time.Since(start)
				turn.Done(err, now-sent)
				delete(waiting, id)
				switch {
				case err != nil && len(tried) < 2:
					try(s, began, append(slices.Clone(tried), turn.Peer))
				case began < warmUp:
				case err != nil:
					failed++
				default:
					took = append(took, now-began)
				}
			})
		}
		for _, s := range picks {
			var pollLoads func()
			pollLoads = func() {
				s.SetLoads(func(id string) (float64, bool) {
					return float64(all[id].busy+len(all[id].queue)) / workers, true
				})
				in(tr.loadInterval, pollLoads)
			}
			if tr.loadInterval > 0 {
				in(time.Duration(rng.Float64()*float64(tr.loadInterval)), pollLoads)
			}
		}
		rate := tr.load * servers * workers / meanWork.Seconds()
		var arrive func()
		arrive = func() {
			try(picks[rng.IntN(clients)], time.Since(start), nil)
			in(time.Duration(rng.ExpFloat64()/rate*float64(time.Second)), arrive)
		}
		in(0, arrive)
		for time.Since(start) < warmUp+measured {
			e := pq.Pop(&todo).(event)
			time.Sleep(e.at - time.Since(start))
			e.do()
		}
		for _, since := range waiting { // include requests that are stuck
			if d := time.Since(start) - since; d > time.Second {
				took = append(took, d)
			}
		}
		slices.Sort(took)
		n := len(took)
		out = outcome{took[n/2], took[n*99/100], float64(failed) / float64(n+failed), float64(all[ids[0]].seen) / float64(total), float64(total) / float64(n+failed)}
	})
	return out
}

var (
	healthy  = fault{name: "healthy"}
	delayed  = fault{name: "200 ms late", delay: 200 * time.Millisecond}
	slow     = fault{name: "3 times as slow", slower: 3}
	refusing = fault{name: "refuses", errors: 1}
	erring   = fault{name: "errs 30 %", errors: 0.3}
	halfBad  = fault{name: "errs 50 %", errors: 0.5}
	busy     = fault{name: "overloaded", taken: 3}
	shedding = fault{name: "sheds load", sheds: 4}
)

// With Fastest, one unhealthy server in ten barely affects p99 latency. With round robin, one slow
// server dominates it.
func TestFastestAvoidsOneUnhealthyServer(t *testing.T) {
	slowtest.Simulation(t)
	base := trial{policy: selector.Fastest, load: 0.7}.run(t)
	t.Logf("%-12v %-16s p50 %v, p99 %v", selector.Fastest, healthy.name, base.p50, base.p99)
	for _, f := range []fault{delayed, slow, busy, refusing, erring} {
		roundRobin := trial{selector.RoundRobin, 0.7, f, 1, 0}.run(t)
		fastest := trial{selector.Fastest, 0.7, f, 1, 0}.run(t)
		for p, o := range map[selector.Policy]outcome{selector.RoundRobin: roundRobin, selector.Fastest: fastest} {
			t.Logf("%-12v %-16s p50 %v, p99 %v, failed %.4f, the sick one's share %.3f", p, f.name, o.p50, o.p99, o.failed, o.share)
		}
		if float64(fastest.p99) > 1.15*float64(base.p99) || fastest.failed > 0.001 {
			t.Errorf("%s: Fastest has p99 = %v and failure rate = %.4f, want at most 1.15 × %v and 0.001", f.name, fastest.p99, fastest.failed, base.p99)
		}
		if f.errors == 0 && roundRobin.p99 < 3*fastest.p99 {
			t.Errorf("%s: round robin has a p99 of only %v, want at least 3 times that of Fastest", f.name, roundRobin.p99)
		}
	}
}

// Occasional errors must not take a busy server out of rotation, because that would overload the
// others.
func TestOccasionalErrorsDoNotOverloadServers(t *testing.T) {
	slowtest.Simulation(t)
	for _, p := range []selector.Policy{selector.RoundRobin, selector.Fastest} {
		base := trial{policy: p, load: 0.85}.run(t)
		got := trial{p, 0.85, fault{errors: 0.05}, servers, 0}.run(t)
		t.Logf("%v: healthy p99 %v; with 5 %% of errors %v, %.4f failed", p, base.p99, got.p99, got.failed)
		if float64(got.p99) > 1.3*float64(base.p99) || got.failed > 0.001 {
			t.Errorf("policy %v: p99 = %v, failure rate = %.4f with 5%% server errors, want at most 1.3 × %v and 0.001", p, got.p99, got.failed, base.p99)
		}
	}
}

// Three of ten servers fail half of their requests. They must keep getting traffic, because the
// other seven would otherwise run at 120% of their capacity.
func TestFlakyServersKeepTrafficUnderHighLoad(t *testing.T) {
	slowtest.Simulation(t)
	for _, p := range []selector.Policy{selector.LeastLoaded, selector.Fastest} {
		got := trial{p, 0.85, halfBad, 3, 0}.run(t)
		t.Logf("%v: p50 %v, p99 %v, %.4f failed", p, got.p50, got.p99, got.failed)
		if got.p99 > 200*time.Millisecond || got.failed > 0.01 {
			t.Errorf("policy %v: p99 = %v, failure rate = %.4f, want at most 200ms and 0.01", p, got.p99, got.failed)
		}
	}
}

// When all servers have the same fault, no policy makes it worse. At 150% of capacity, only about a
// third of the requests fail.
func TestNoPolicyWorsensAFaultOnAllServers(t *testing.T) {
	slowtest.LargeSimulation(t)
	for _, p := range []selector.Policy{selector.RoundRobin, selector.LeastLoaded, selector.Fastest} {
		got := trial{p, 1.5, shedding, servers, 0}.run(t)
		late := trial{p, 0.7, delayed, servers, 0}.run(t)
		t.Logf("%v: %.3f failed, p99 %v; all late: p99 %v", p, got.failed, got.p99, late.p99)
		if got.failed > 0.35 || got.p99 > 60*time.Millisecond {
			t.Errorf("policy %v, all servers shedding load: failure rate = %.3f, p99 = %v, want at most 0.35 and 60ms", p, got.failed, got.p99)
		}
		if late.p99 > 250*time.Millisecond || late.failed > 0 {
			t.Errorf("policy %v, all servers delayed: p99 = %v, failure rate = %.3f, want at most 250ms and 0", p, late.p99, late.failed)
		}
	}
}

// Clients receive the servers' load reports at staggered times. The reports must help LeastLoaded
// avoid a slow server, and must never make p99 latency much worse.
func TestLoadReportsImproveOrPreserveTailLatency(t *testing.T) {
	slowtest.LargeSimulation(t)
	for _, p := range []selector.Policy{selector.LeastLoaded, selector.Fastest} {
		for _, load := range []float64{0.7, 0.85} {
			for _, f := range []fault{healthy, slow} {
				without := trial{p, load, f, 1, 0}.run(t)
				with := trial{p, load, f, 1, 3 * time.Second}.run(t)
				t.Logf("%v at %v, %s: p99 %v, with reports %v", p, load, f.name, without.p99, with.p99)
				most := 1.1
				if p == selector.LeastLoaded && f.slower > 0 {
					most = 0.5
				}
				if float64(with.p99) > most*float64(without.p99) {
					t.Errorf("policy %v at load %v, %s: p99 with load reports = %v, want at most %v × %v (the p99 without reports)", p, load, f.name, with.p99, most, without.p99)
				}
			}
		}
	}
}
