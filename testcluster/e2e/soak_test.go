package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/testkit/memnet"
	"github.com/peerhq/peer/internal/testkit/slow"
	"github.com/peerhq/peer/testcluster"
)

// soakFault is one fault of the soak and how to undo it.
type soakFault struct {
	name  string
	lasts time.Duration // maximum duration; divided by ten in real time
	sim   bool          // only the simulated network can do it
	do    func(w *World, nodes []*Node, r *rand.Rand) (undo func())
}

// pick returns one of nodes.
func pick(nodes []*Node, r *rand.Rand) *Node { return nodes[r.IntN(len(nodes))] }

// nodeFault returns a fault that stops a random peer with end, and restarts it when undone.
func nodeFault(end func(*Node), back func(*Node)) func(w *World, nodes []*Node, r *rand.Rand) func() {
	return func(_ *World, nodes []*Node, r *rand.Rand) func() {
		n := pick(nodes, r)
		end(n)
		return func() {
			if back != nil {
				back(n)
			}
			n.Restart(nil)
		}
	}
}

func linkFault(change func(*memnet.Link)) func(w *World, nodes []*Node, r *rand.Rand) func() {
	return func(w *World, _ []*Node, _ *rand.Rand) func() {
		l := memnet.Wire
		change(&l)
		w.Net().SetDefault(l)
		return func() { w.Net().SetDefault(memnet.Wire) }
	}
}

var soakFaults = []soakFault{
	{name: "kill", lasts: time.Minute, do: nodeFault((*Node).Kill, nil)},
	{name: "power off", lasts: 2 * time.Minute, do: nodeFault((*Node).PowerOff, nil)},
	{name: "back at a new address", lasts: 10 * time.Second, do: nodeFault((*Node).Kill, (*Node).Move)},
	{name: "leave", lasts: time.Minute, do: nodeFault((*Node).Stop, nil)},
	{name: "stop", lasts: 90 * time.Second, do: func(_ *World, nodes []*Node, r *rand.Rand) func() {
		n := pick(nodes, r)
		n.Pause()
		return n.Resume
	}},
	{name: "isolate", lasts: 2 * time.Minute, do: func(w *World, nodes []*Node, r *rand.Rand) func() {
		w.Isolate(pick(nodes, r))
		return w.Heal
	}},
	{name: "cut in two", lasts: 5 * time.Minute, do: func(w *World, nodes []*Node, r *rand.Rand) func() {
		k := 1 + r.IntN(len(nodes)-1)
		w.Cut(nodes[:k], nodes[k:])
		return w.Heal
	}},
	{name: "one way", lasts: 3 * time.Minute, do: func(w *World, nodes []*Node, r *rand.Rand) func() {
		from := pick(nodes, r)
		w.CutOneWay([]*Node{from}, []*Node{pick(testcluster.Without(nodes, from), r)})
		return w.Heal
	}},
	{name: "loss", sim: true, lasts: 3 * time.Minute, do: linkFault(func(l *memnet.Link) { l.Loss = 0.15 })},
	{name: "slowness", sim: true, lasts: 3 * time.Minute, do: linkFault(func(l *memnet.Link) {
		l.Latency = 80 * ms
		l.Jitter = 80 * ms
	})},
	{name: "streams reset", sim: true, lasts: time.Second, do: func(_ *World, nodes []*Node, r *rand.Rand) func() {
		pick(nodes, r).Host().ResetStreams()
		return func() {}
	}},
	{name: "everybody killed", lasts: 30 * time.Second, do: func(_ *World, nodes []*Node, _ *rand.Rand) func() {
		for _, n := range nodes {
			n.Kill()
		}
		return func() {
			for _, n := range nodes {
				n.Restart(nil)
			}
		}
	}},
}

// operators changes the tags, drains and services of random hosts during faults. Once the cluster
// has converged again, every member must know about every change that an agent confirmed.
type operators struct {
	turn        int
	wanted      map[string]int  // number of each host's last change, by host name
	unconfirmed map[string]bool // hosts whose last change was not confirmed

	followed atomic.Pointer[api.ServiceGroup] // the service as a watcher on the first host sees it
	host     string                           // the address of that host
	end      context.CancelFunc               // stops the watcher
}

// follow watches the service from n's host, across agent restarts. It starts a new watcher only if
// n has moved, because a new address is a new simulated host.
func (o *operators) follow(w *World, n *Node) {
	if o.host == n.Addr() {
		return
	}
	if o.end != nil {
		o.end()
	}
	var ctx context.Context
	ctx, o.end = context.WithCancel(w.Context())
	o.host = n.Addr()
	client := n.Client()
	go func() {
		for g, err := range client.FollowService(ctx, "web", api.ServicesQuery{}, api.FollowOptions{}) {
			if err == nil {
				o.followed.Store(&g)
			}
		}
	}()
}

// instances formats a service's instances for comparison.
func instances(g *api.ServiceGroup) (out string) {
	if g == nil {
		return "nothing"
	}
	for _, i := range g.Instances {
		out += fmt.Sprintf("%s:%d eligible %v, ", i.Node, i.Port, i.Eligible)
	}
	return out
}

// change updates n's tags and service, and alternates between draining and undraining.
func (o *operators) change(w *World, n *Node) error {
	ctx, cancel := context.WithTimeout(w.Context(), time.Second)
	defer cancel()
	o.turn++
	o.wanted[n.Name] = o.turn
	o.unconfirmed[n.Name] = true
	c := n.Client()
	_, err := c.ChangeTags(ctx, api.TagsRequest{Set: map[string]string{"turn": strconv.Itoa(o.turn)}})
	if err == nil {
		err = c.Register(ctx, "web", api.Registration{Port: uint16(1 + o.turn%60_000)})
	}
	if err == nil && o.turn%2 == 1 {
		err = c.Drain(ctx, "", strconv.Itoa(o.turn))
	} else if err == nil {
		err = c.Undrain(ctx, "")
	}
	o.unconfirmed[n.Name] = err != nil
	return err
}

// known returns an error unless every node has seen every host's latest change.
func (o *operators) known(w *World, nodes []*Node) error {
	for _, by := range nodes {
		members, err := w.Members(by)
		if err != nil {
			return err
		}
		web, err := by.Client().Service(w.Context(), "web", api.ServicesQuery{})
		if err != nil && len(o.wanted) > 0 {
			return err
		}
		for name, turn := range o.wanted {
			m := members[name]
			i := slices.IndexFunc(web.Instances, func(i api.ServiceInstance) bool { return i.Node == name })
			if m.Tags["turn"] != strconv.Itoa(turn) || m.Draining != (turn%2 == 1) || i < 0 || web.Instances[i].Port != uint16(1+turn%60_000) {
				return fmt.Errorf("%s has not heard of turn %d of %s: %+v, %+v", by.Name, turn, name, m, web)
			}
		}
		got := instances(o.followed.Load())
		want := instances(&web)
		if by == nodes[0] && len(o.wanted) > 0 && got != want {
			return fmt.Errorf("a program on %s follows\n%s, and the agent says\n%s", by.Name, got, want)
		}
	}
	return nil
}

// TestSoakConvergesWithoutLeaksUnderRandomFaults injects rounds of random, sometimes overlapping faults. The cluster must converge after
// each round, and leak no goroutines or memory. PEER_TEST_SEED repeats the same faults, but
// simultaneous events may still happen in a different order.
func TestSoakConvergesWithoutLeaksUnderRandomFaults(t *testing.T) {
	slow.Search(t)
	slow.Simulation(t)
	lasts := scenarioDuration(time.Hour, 7*24*time.Hour)
	runInWorlds(t, func(w *World) {
		seed := slow.Seed()
		nodes := w.StartMany(5)
		w.Whole(nodes, 5*time.Second)
		w.Sleep(3 * time.Minute)
		goroutines, heap := footprint(w)
		faults := soak(w, nodes, seed, lasts, func() {})
		w.Sleep(5 * time.Minute)
		after, heapAfter := footprint(w)
		w.Logf("seed %d: %d faults in %v; goroutines %d before, %d after; heap %d KiB before, %d KiB after", seed, faults, lasts, goroutines, after, heap>>10, heapAfter>>10)
		if after > goroutines+goroutines/10 {
			w.Errorf("seed %d: %d goroutines before, %d after, want at most 10%% more", seed, goroutines, after)
		}
		if heapAfter > 2*heap+8<<20 {
			w.Errorf("seed %d: the heap grew from %d KiB to %d KiB, want at most double plus 8 MiB", seed, heap>>10, heapAfter>>10)
		}
	}, virtual)
}

// soak injects random faults for the given duration, and returns their number. It calls round
// before each round.
func soak(w *World, nodes []*Node, seed uint64, lasts time.Duration, round func()) int {
	r := rand.New(rand.NewPCG(seed, 0))
	real := w.Net() == nil
	var done []string
	people := &operators{wanted: map[string]int{}, unconfirmed: map[string]bool{}}
	people.follow(w, nodes[0])
	defer func() { people.end() }()
	for start := time.Now(); time.Since(start) < lasts; {
		round()
		var undo []func()
		used := map[int]bool{}
		longest := time.Duration(0)
		for range 1 + r.IntN(2) {
			i := r.IntN(len(soakFaults))
			m := soakFaults[i]
			unsupported := real && m.sim
			// Allow only one fault per round that stops peers, because two could pick the same
			// victim.
			mustBeFirst := i < 4 || i == len(soakFaults)-1
			conflicts := len(used) > 0 && mustBeFirst
			if used[i] || unsupported || conflicts {
				continue
			}
			used[i] = true
			if real {
				m.lasts /= 10
			}
			lasts := time.Duration(r.Int64N(int64(m.lasts)) + 1)
			longest = max(longest, lasts)
			done = append(done, fmt.Sprintf("%v: %s for %v", time.Since(start).Round(time.Second), m.name, lasts.Round(ms)))
			undo = append(undo, m.do(w, nodes, r))
			w.Sleep(time.Duration(r.Int64N(int64(5 * time.Second))))
			_ = people.change(w, pick(nodes, r)) // the agent may be down
		}
		w.Sleep(longest)
		for _, u := range slices.Backward(undo) {
			u()
		}
		people.follow(w, nodes[0])
		w.Sleep(15 * time.Second)
		for _, n := range nodes { // a damped member may still be suspect
			if s := w.Status(n); s.Cluster.Alive+s.Cluster.Suspect != len(nodes) {
				w.Fatalf("seed %d: 15 s after the faults below, %s sees %+v, want %d alive or suspect:\n%s", seed, n.Name, s.Cluster, len(nodes), last(done, 6))
			}
		}
		for waited := 15 * time.Second; ; waited += 5 * time.Second {
			least := len(nodes)
			for _, n := range nodes {
				least = min(least, w.Status(n).Cluster.Alive)
			}
			if least == len(nodes) {
				break
			}
			if waited > 6*time.Minute { // longer than the maximum damping
				w.Fatalf("seed %d: %v after the faults below, a member sees %d alive, want %d:\n%s", seed, waited, least, len(nodes), last(done, 6))
			}
			w.Sleep(5 * time.Second)
		}
		for _, n := range nodes {
			if people.unconfirmed[n.Name] {
				if err := people.change(w, n); err != nil {
					w.Fatalf("seed %d: changing %s failed after the faults below: %v\n%s", seed, n.Name, err, last(done, 6))
				}
			}
		}
		w.Eventually(5*time.Second, "all know what operators changed", func() error {
			if err := people.known(w, nodes); err != nil {
				return fmt.Errorf("seed %d: %w, after these:\n%s", seed, err, last(done, 6))
			}
			return nil
		})
		w.ForgetEvents()
		if !real {
			w.Sleep(time.Duration(r.Int64N(int64(2 * time.Minute))))
		}
	}
	return len(done)
}

func last(list []string, n int) (out string) {
	for _, s := range list[max(0, len(list)-n):] {
		out += "  " + s + "\n"
	}
	return out
}

// footprint returns the number of goroutines and the heap size in bytes.
func footprint(w *World) (int, uint64) {
	w.ForgetEvents()
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return runtime.NumGoroutine(), m.HeapAlloc
}
